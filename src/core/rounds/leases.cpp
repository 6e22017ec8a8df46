#include "core/rounds/leases.hpp"

#include <algorithm>

#include "core/deadline.hpp"

namespace ddl::core {

Leases::Leases(Duration timeout, Instant now) : timeout_(timeout) {
    if (timeout > Duration::zero()) {
        tick_at_ = now + lease_tick(timeout);
    }
}

void Leases::on_message(PeerId id, Instant now) {
    holders_[id].heard_at = now;
}

std::optional<Instant> Leases::on_beat(PeerId id, std::uint64_t number, Instant now) {
    Holder& holder = holders_[id];
    const bool follows = holder.beat > 0 && number == holder.beat + 1;
    holder = {now, number, now, follows ? std::optional(holder.answered_at) : std::nullopt};
    return holder.sent_after;
}

void Leases::forget(PeerId id) {
    holders_.erase(id);
}

void Leases::excuse_all(Instant now) {
    excused_until_ = now + timeout_;
    for (auto& [id, holder] : holders_) {
        holder.heard_at = now;
    }
}

// The local agent runs in the coordinator's process and cannot be cut off from it. So only the end of the coordinator's
// mandate limits its lease.
Duration Leases::grant(PeerId id, std::optional<Instant> mandate, Instant now) const {
    constexpr Duration kForEver = std::chrono::hours(24 * 365);
    const Duration margin = lease_margin(timeout_);
    const Duration longest = id == PeerId::kLocal ? kForEver : timeout_ - margin;
    return mandate ? std::clamp<Duration>(*mandate - now - margin, Duration::zero(), longest) : longest;
}

std::uint64_t Leases::last_beat(PeerId id) const {
    return holders_.at(id).beat;
}

std::vector<PeerId> Leases::silent(Instant now) const {
    std::vector<PeerId> ids;
    for (const auto& [id, holder] : holders_) {
        if (id != PeerId::kLocal && holder.heard_at + timeout_ <= now) {
            ids.push_back(id);
        }
    }
    return ids;
}

bool Leases::are_fresh(Instant now) const {
    return std::all_of(holders_.begin(), holders_.end(), [this, now](const auto& entry) {
        return now - entry.second.sent_after.value_or(now) <= timeout_ / 2;
    });
}

bool Leases::tick(Instant now) {
    if (!take_if_due(tick_at_, now)) {
        return false;
    }
    tick_at_ = now + lease_tick(timeout_);
    return true;
}

}  // namespace ddl::core
