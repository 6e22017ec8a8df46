#include "core/rounds/gathering.hpp"

#include <algorithm>

#include "core/deadline.hpp"

namespace ddl::core {

void Gathering::hold(Instant until, std::optional<int> unless_ready) {
    hold_until_ = until;
    hold_unless_ready_ = unless_ready;
}

bool Gathering::is_complete(const Turnout& turnout, bool allowed, Instant now) {
    if (hold_until_ <= now || (hold_unless_ready_ && turnout.ready >= *hold_unless_ready_)) {
        hold_until_.reset();
    }
    last_call_over_ = take_if_due(last_call_until_, now) || last_call_over_;
    if (hold_until_ || !allowed) {
        return false;
    }
    const bool all_here = turnout.ready >= turnout.max || (turnout.ready == turnout.present && !turnout.more_expected);
    if (turnout.ready < turnout.min || (all_here && !turnout.survivors_missing)) {
        last_call_until_.reset();
        return turnout.ready >= turnout.min;
    }
    if (!turnout.last_call || last_call_over_) {
        return turnout.last_call.has_value();
    }
    last_call_since_ = last_call_until_ ? last_call_since_ : now;
    last_call_until_ = last_call_since_ + *turnout.last_call;
    if (turnout.lull) {
        last_call_until_ = std::min(*last_call_until_, std::max(last_ready_at_, last_call_since_) + *turnout.lull);
    }
    return false;
}

bool Gathering::has_expired(Instant now) {
    return take_if_due(limit_, now);
}

std::optional<Instant> Gathering::next_deadline() const {
    return earliest({limit_, hold_until_, last_call_until_});
}

std::string Gathering::time_text(Instant now) const {
    const auto left =
        std::chrono::ceil<std::chrono::seconds>(last_call_until_.value_or(limit_.value_or(now)) - now).count();
    if (last_call_until_) {
        return "; starting in " + std::to_string(left) + " s with these nodes, if no others join";
    }
    return left > 0 ? "; " + std::to_string(left) + " s left" : "";
}

}  // namespace ddl::core
