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

// Turns a finding into the verdict for the user. If there are doubts, agreeing steps are reported as unchecked in
// events and in the result file. A difference is always reported as such.
Verdict verdict_of(Finding::Kind kind, bool has_doubts, std::string line) {
    using Kind = Finding::Kind;
    Verdict verdict{.message = {.what = std::move(line), .remedy = remedy_of(kind)}};
    verdict.level = kind >= Kind::kUndecided || has_doubts ? LogLevel::kWarning : LogLevel::kInfo;
    if (kind == Kind::kDifferent) {
        verdict.kind = wire::ResumeCheck::kDiffered;
        verdict.message.outcome = "later results may be wrong";
    } else if (kind == Kind::kExact && !has_doubts) {
        verdict.kind = wire::ResumeCheck::kExact;
        verdict.steps = StepAgreement::kExact;
    } else if (kind != Kind::kNoEvidence && kind != Kind::kUndecided) {
        verdict.kind = kind == Kind::kRounding && !has_doubts ? wire::ResumeCheck::kRounding : verdict.kind;
        verdict.steps = StepAgreement::kApproximate;
    }
    return verdict;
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
    // Make the ids unique, because a step may observe the same name several times, or a name that a saved tensor has
    // too.
    for (Sample& sample : samples) {
        sample.id += static_cast<std::uint64_t>(std::ranges::count(observed_ids_, observed_ids_.back()));
    }
    record(std::move(samples), Moment::kFirstInputs, Moment::kSecondInputs);
}

void ResumeCheck::add_doubt(std::string clause) {
    constexpr std::size_t kMaxDoubts = 8;
    if (evidence_.doubts.size() < kMaxDoubts && std::ranges::count(evidence_.doubts, clause) == 0) {
        evidence_.doubts.push_back(std::move(clause));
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

// The verdict is the worst finding of any rank, and among equal findings that of the lowest rank. If that rank has no
// doubts of its own, the verdict includes the doubts of the lowest rank that has some.
Verdict ResumeCheck::agree_on_verdict() {
    const ddlaunch::World& world = engine_.session().world;
    // This number is greatest on rank 0, so that a reduction with kMax selects the lowest rank.
    const int ranks_from_here = world.world_size - world.rank;
    Finding finding = close();
    const std::array<int, 3> own{static_cast<int>(finding.kind) * world.world_size + ranks_from_here - 1,
                                 finding.doubts.empty() ? 0 : ranks_from_here,
                                 finding.kind == Finding::Kind::kNoEvidence};
    const auto [worst, doubting, has_gaps] = ddlaunch::all_reduce(own, ddlaunch::Reduction::kMax);
    if (doubting != 0) {
        std::string doubts = concat({"on rank ", std::to_string(world.rank), " ", finding.doubts});
        ddlaunch::broadcast(doubts, world.world_size - doubting);
        if (finding.doubts.empty()) {
            finding.doubts = std::move(doubts);
        }
    }
    Verdict verdict = verdict_of(static_cast<Finding::Kind>(worst / world.world_size), doubting != 0, line_of(finding));
    ddlaunch::broadcast(verdict.message.what, world.world_size - 1 - worst % world.world_size);
    if (verdict.steps != StepAgreement::kNone && has_gaps != 0) {
        verdict.message.outcome = "some ranks had nothing to compare";
        verdict.steps = StepAgreement::kNone;
    }
    return verdict;
}

Verdict ResumeCheck::verdict_of_this_rank() {
    Finding finding = close();
    if (finding.kind < Finding::Kind::kUndecided) {
        finding.kind = Finding::Kind::kNoEvidence;
        finding.steps = "the training ended before two steps were repeated";
    }
    return verdict_of(finding.kind, !finding.doubts.empty(), line_of(finding));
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

// Samples the tensors. Returns no samples if a device has failed or a collective was aborted, because the memory then
// holds no meaningful values. Reporting such a failure is left to the program.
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

// Stores the samples as evidence if this step is one of the two after a resume, and queues them for the agent if it is
// one of the two after a new snapshot. Both can be true of the same step.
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
    return concat({"the resume from step ", std::to_string(resumed_step_), " ", predicate_of(finding)});
}

}  // namespace ddl::state
