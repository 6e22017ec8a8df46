#include "state/api/self_check.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/collectives.hpp"
#include "ddlaunch/report.hpp"
#include "state/api/state_sample.hpp"

namespace ddl::state {

void SelfCheck::on_resume(const LoadedSnapshot& snapshot) {
    resumed_step_ = snapshot.step();
    resumed_world_size_ = snapshot.world_size();
    notes_.begin_step(snapshot.step());
    if (resumed_world_size_ == world_.world_size) {
        notes_.on_resume(training_.engine().observed());
    }
}

// A step's notes are complete when it has made as many calls as the step before it.
void SelfCheck::observe(const std::string& name, const ddlaunch::detail::PieceLister& list) {
    has_calls_ = true;
    calls_in_step_ = std::min(calls_in_step_ + 1, StepNotes::kMaxNotesInStep);
    if (!notes_.wants_value()) {
        return;
    }
    const ddlaunch::NamedState value{name, ddlaunch::detail::StateKind::kOwn, list};
    const auto comparison = notes_.add(name, sample_of_pieces(list_state({&value, 1}, 0).pieces));
    has_compared_ = has_compared_ || comparison != StepNotes::Comparison::kNone;
    if (comparison == StepNotes::Comparison::kDifferent && resumed_step_ && difference_.empty()) {
        difference_ = concat({"differs from the run before it: on rank ", std::to_string(world_.rank), ", `", name,
                              "` is not what it was; the program has state that it has not named, or has changed"});
        if (is_launch_strict()) {
            report(wire::ResumeCheck::kDiffered, difference_);
        }
    }
    if (calls_in_step_ == calls_in_last_step_) {
        send_notes();
    }
}

void SelfCheck::on_step_done(std::uint64_t steps) {
    send_notes();
    calls_in_last_step_ = std::exchange(calls_in_step_, 0);
    notes_.begin_step(steps);
    if (resumed_step_ && steps == *resumed_step_ + StepNotes::kCheckedSteps) {
        conclude();
    }
}

void SelfCheck::before_snapshot() {
    notes_.on_snapshot();
    if (calls_in_last_step_ > 0) {
        training_.lifecycle().delay_stop();  // so that the next launch has something to compare
    }
}

void SelfCheck::on_finish() {
    send_notes();
    if (resumed_step_) {
        conclude();
    }
}

void SelfCheck::send_notes() {
    if (const std::string lines = notes_.take_new_notes(); !lines.empty()) {
        training_.engine().observe(lines);
    }
    training_.allow_stop();
}

// The last rank with a difference reports it. Without one, rank 0 gives the verdict.
void SelfCheck::conclude() {
    const std::array<int, 3> own{difference_.empty() ? -1 : world_.rank, has_compared_, has_calls_};
    const auto [differing_rank, has_compared, has_calls] = ddlaunch::all_reduce(own, ddlaunch::Reduction::kMax);
    if (world_.rank == std::max(differing_rank, 0)) {
        if (differing_rank >= 0) {
            report(wire::ResumeCheck::kDiffered, difference_);
        } else if (has_compared != 0) {
            report(wire::ResumeCheck::kExact, "was exact: the observed values are as before");
        } else {
            report(wire::ResumeCheck::kUnchecked, "could not be checked: " + obstacle(has_calls != 0));
        }
    }
    resumed_step_.reset();
}

std::string SelfCheck::obstacle(bool has_any_rank_calls) const {
    if (resumed_world_size_ != world_.world_size) {
        return concat({"the world size was ", std::to_string(resumed_world_size_), " and is ",
                       std::to_string(world_.world_size)});
    }
    return has_any_rank_calls ? "the steps after its snapshot were not observed before the fault or stop"
                              : "no step has passed its batch to observe()";
}

void SelfCheck::report(wire::ResumeCheck verdict, const std::string& predicate) {
    const std::string line = concat({"the resume from step ", std::to_string(*resumed_step_), " ", predicate});
    training_.chosen()->report_check(verdict, line);
    if (verdict == wire::ResumeCheck::kDiffered && is_launch_strict()) {
        ddlaunch::do_not_retry("--strict: " + line);
        throw ddlaunch::CheckpointError("--strict: " + line);
    }
}

}  // namespace ddl::state
