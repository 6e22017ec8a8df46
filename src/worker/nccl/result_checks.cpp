#include "worker/nccl/result_checks.hpp"

#include <algorithm>
#include <utility>

namespace ddl::worker {

void ResultChecks::on_launches(std::uint64_t count, Handles handles) {
    has_unseen_launches_ = has_unseen_launches_ || handles == Handles::kUnseen;
    has_launched_ = true;
    launches_ += count;
    stopped_by_check_ = stopped_by_check_ && count == 0;
}

void ResultChecks::on_foreign_launches(std::uint64_t count) {
    has_foreign_communicator_ = true;
    on_launches(count, Handles::kSupervised);
}

void ResultChecks::on_idle() {
    if (!round_broken_ && !has_foreign_communicator_) {
        on_new_round();
    }
}

void ResultChecks::on_new_round() {
    const Habit habit = habit_;
    *this = {};
    habit_ = habit;
}

void ResultChecks::on_round_broken() {
    round_broken_ = true;
}

void ResultChecks::on_abort() {
    aborted_ = aborted_ || !round_broken_;
    abort_reported_ = false;
}

void ResultChecks::on_check_passed() {
    has_unseen_launches_ = has_unseen_launches_ || launches_ > 0;
    on_wait_passed();
}

void ResultChecks::on_wait_passed() {
    if (has_unreported_abort()) {
        risk_ = kCheckBeforeUpdates;
        return;
    }
    std::uint64_t& most = is_setting_up_ ? habit_.most_launches_in_set_up : habit_.most_launches_in_step;
    most = std::max(most, launches_);
    ++habit_.checks_passed;
    is_setting_up_ = false;
    aborted_ = false;  // the program knows of the abort, and has chosen to go on
    stopped_by_check_ = false;
    launches_ = 0;
    saved_step_.reset();
    has_saved_two_steps_ = false;
    risk_.clear();
}

void ResultChecks::on_check_failed() {
    abort_reported_ = true;
    stopped_by_check_ = true;
}

void ResultChecks::on_call_failed() {
    abort_reported_ = true;
    stopped_by_check_ = stopped_by_check_ || checks_each_step();
}

void ResultChecks::on_save(std::uint64_t step) {
    has_saved_two_steps_ = has_saved_two_steps_ || saved_step_.value_or(step) != step;
    saved_step_ = step;
    if (!stopped_by_check_) {
        on_update();
    }
}

void ResultChecks::on_update() {
    if (may_have_garbage() && launches_ > 0) {
        risk_ = kCheckBeforeUpdates;
    }
}

void ResultChecks::on_risk(std::string remedy) {
    risk_ = std::move(remedy);
}

bool ResultChecks::has_unreported_abort() const {
    return aborted_ && !abort_reported_ && may_have_garbage();
}

bool ResultChecks::may_have_garbage() const {
    return (round_broken_ || aborted_) && (has_unseen_launches_ || has_foreign_communicator_ || launches_ > 0);
}

bool ResultChecks::checks_each_step() const {
    const std::uint64_t usual =
        std::max(habit_.most_launches_in_step, is_setting_up_ ? habit_.most_launches_in_set_up : 0);
    return habit_.checks_passed >= 2 && launches_ <= usual && !has_saved_two_steps_;
}

// Whether a checkpoint may be saved now. A refused save loses only one checkpoint, so this is stricter than doubt():
// after an abort, a failed check or call must have stopped the program. It is not enough that the program usually
// checks, or that it has waited for one stream, since it may use several.
bool ResultChecks::may_save() const {
    const bool is_at_risk = may_have_garbage() || (round_broken_ && has_launched_);
    return !is_at_risk || (stopped_by_check_ && doubt().empty());
}

std::string ResultChecks::doubt() const {
    if (!may_have_garbage()) {
        return {};
    }
    if (!risk_.empty()) {
        return risk_;
    }
    return !has_saved_two_steps_ && (stopped_by_check_ || checks_each_step()) ? "" : kCheckBeforeUpdates;
}

}  // namespace ddl::worker
