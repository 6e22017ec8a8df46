#include "state/check/resume_check.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/collectives.hpp"
#include "worker/nccl/result_watch.hpp"

namespace ddl::state {
namespace {

using CheckClock = std::chrono::steady_clock;

wire::ResumeCheck verdict_kind_of(Finding::Kind kind) {
    switch (kind) {
        case Finding::Kind::kExact:
            return wire::ResumeCheck::kExact;
        case Finding::Kind::kRounding:
            return wire::ResumeCheck::kRounding;
        case Finding::Kind::kDifferent:
            return wire::ResumeCheck::kDiffered;
        default:
            return wire::ResumeCheck::kUnchecked;
    }
}

bool is_agreement(Finding::Kind kind) {
    return kind == Finding::Kind::kExact || kind == Finding::Kind::kRounding;
}

Verdict verdict_of(Finding::Kind kind, bool deviates_widely, std::string line) {
    const LogLevel level = kind >= Finding::Kind::kUndecided ? LogLevel::kWarning : LogLevel::kInfo;
    return {verdict_kind_of(kind), is_agreement(kind) && !deviates_widely, std::move(line), level};
}

void append_samples(std::vector<Sample>& to, std::vector<Sample> samples, Moment moment) {
    for (Sample& sample : samples) {
        to.emplace_back(std::move(sample)).moment = moment;
    }
}

}  // namespace

void ResumeCheck::on_snapshot_found(const LoadedSnapshot& snapshot) {
    resumed_step_ = snapshot.step();
    resumed_world_size_ = snapshot.world_size();
}

void ResumeCheck::on_snapshot_begun() {
    steps_since_snapshot_ = 0;
    unsent_.clear();
    notes_update_ = true;
}

bool ResumeCheck::wants(SamplePoint point) const {
    switch (point) {
        case SamplePoint::kStep:
            return steps_since_snapshot_ < kCheckedSteps || !evidence_.earlier.empty();
        case SamplePoint::kUpdate:
            return notes_update_ ||
                   (steps_since_resume_ == 0 && has_earlier(Moment::kFirstUpdate) && !has_earlier(Moment::kFirstStep));
        default:
            return engine_.enabled();
    }
}

void ResumeCheck::reach(SamplePoint point, std::span<const CheckedTensor> state) {
    if (point == SamplePoint::kResume) {
        begin(state);
    } else if (point == SamplePoint::kSnapshot) {
        at_snapshot_ = sample(state);
    } else if (wants(point)) {
        if (point == SamplePoint::kUpdate) {
            record(sample(state), Moment::kFirstUpdate, std::nullopt);
        } else {
            record(sample(state), Moment::kFirstStep, Moment::kSecondStep);
        }
        notes_update_ = false;
        send_notes();
    }
    if (point == SamplePoint::kStep) {
        observed_ids_.clear();
        steps_since_snapshot_ = std::min(steps_since_snapshot_ + 1, kCheckedSteps);
        if (steps_since_resume_) {
            ++*steps_since_resume_;
        }
    }
}

void ResumeCheck::observe(std::span<const CheckedTensor> value) {
    if (!wants(SamplePoint::kStep) || observed_ids_.size() == kMaxObservedInStep) {
        return;
    }
    std::vector<Sample> samples = sample(value);
    observed_ids_.push_back(samples.empty() ? 0 : samples.front().id);
    for (Sample& sample : samples) {  // a step may observe one name several times, or the name of a tensor
        sample.id += static_cast<std::uint64_t>(std::ranges::count(observed_ids_, observed_ids_.back()));
    }
    record(std::move(samples), Moment::kFirstInputs, Moment::kSecondInputs);
}

void ResumeCheck::add_doubt(Doubt doubt) {
    constexpr std::size_t kMaxDoubts = 8;
    if (evidence_.doubts.size() < kMaxDoubts &&
        std::ranges::count(evidence_.doubts, doubt.clause, &Doubt::clause) == 0) {
        evidence_.doubts.push_back(std::move(doubt));
    }
}

void ResumeCheck::send_notes() {
    if (!unsent_.empty()) {
        const CheckClock::time_point began = CheckClock::now();
        append_samples(unsent_, std::exchange(at_snapshot_, {}), Moment::kSnapshot);
        engine_.observe(encode_note(std::exchange(unsent_, {})));
        engine_.add_check_time(CheckClock::now() - began);
    }
}

// The verdict is the worst finding, and ties go to the lowest rank.
Verdict ResumeCheck::agree_on_verdict() {
    const ddlaunch::World& world = engine_.session().world;
    const Finding finding = close();
    const int priority = static_cast<int>(finding.kind) * world.world_size + (world.world_size - 1 - world.rank);
    const std::array<int, 3> own{priority, finding.deviates_widely, finding.kind == Finding::Kind::kNoEvidence};
    const auto [highest, deviates_widely, has_gaps] = ddlaunch::all_reduce(own, ddlaunch::Reduction::kMax);
    const auto kind = static_cast<Finding::Kind>(highest / world.world_size);
    Verdict verdict = verdict_of(kind, deviates_widely != 0, line_of(finding));
    ddlaunch::broadcast(verdict.line, world.world_size - 1 - highest % world.world_size);
    if (is_agreement(kind) && has_gaps != 0) {
        verdict.line += "; some ranks had nothing to compare";
        verdict.agrees_closely = false;
    }
    return verdict;
}

Verdict ResumeCheck::verdict_of_this_rank() {
    Finding finding = close();
    if (finding.kind < Finding::Kind::kUndecided) {
        finding = {Finding::Kind::kNoEvidence,
                   "could not be checked: the training ended before two steps were repeated"};
    }
    return verdict_of(finding.kind, finding.deviates_widely, line_of(finding));
}

void ResumeCheck::begin(std::span<const CheckedTensor> state) {
    const ddlaunch::World& world = engine_.session().world;
    steps_since_resume_ = 0;
    evidence_.place = world.world_size > 1 ? " on rank " + std::to_string(world.rank) : "";
    if (resumed_world_size_ != world.world_size) {
        evidence_.obstacle = concat(
            {"the world size was ", std::to_string(resumed_world_size_), " and is ", std::to_string(world.world_size)});
        return;
    }
    engine_.protect_loaded(true);
    const std::string notes = engine_.observed();
    evidence_.earlier = decode_notes(notes);
    evidence_.repeated = sample(state);
    if (evidence_.earlier.empty() && !notes.empty()) {
        evidence_.obstacle = "the notes on its steps are damaged, or come from an older release";
    } else if (has_earlier(Moment::kFirstStep) || has_earlier(Moment::kFirstUpdate)) {
        evidence_.obstacle = "no step was repeated with tensors that could be read";
    }
}

// A failed device or an aborted collective is for the program to notice. What they leave in memory proves nothing.
std::vector<Sample> ResumeCheck::sample(std::span<const CheckedTensor> tensors) try {
    const CheckClock::time_point began = CheckClock::now();
    DeviceMemory memory;
    std::vector<Sample> samples = take_samples(tensors, memory);
    engine_.add_check_time(CheckClock::now() - began - memory.time_waited());
    engine_.exclude_wait(memory.time_waited());
    if (!worker::ResultWatch()->may_save()) {
        samples.clear();
    }
    return samples;
} catch (const ddlaunch::CheckpointError&) {
    return {};
}

// A step may be both a repeated one and one that follows a new snapshot.
void ResumeCheck::record(std::vector<Sample> samples, Moment in_first_step, std::optional<Moment> in_second_step) {
    const auto moment_after = [in_first_step, in_second_step](std::optional<int> steps) {
        return steps == 0 ? in_first_step : steps == 1 ? in_second_step : std::nullopt;
    };
    if (const std::optional<Moment> moment = moment_after(steps_since_resume_)) {
        append_samples(evidence_.repeated, samples, *moment);
    }
    if (const std::optional<Moment> moment = moment_after(steps_since_snapshot_)) {
        append_samples(unsent_, std::move(samples), *moment);
    }
}

bool ResumeCheck::has_earlier(Moment moment) const {
    return std::ranges::count(evidence_.earlier, moment, &Sample::moment) > 0;
}

Finding ResumeCheck::close() {
    steps_since_resume_.reset();
    return judge_resume(std::exchange(evidence_, {}));
}

std::string ResumeCheck::line_of(const Finding& finding) const {
    return concat({"the resume from step ", std::to_string(resumed_step_), " ", finding.predicate});
}

}  // namespace ddl::state
