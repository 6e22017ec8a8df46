#include "state/check/resume_check.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/collectives.hpp"
#include "state/check/notes.hpp"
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
    } else if (kind == Kind::kRounding && !has_doubts) {
        verdict.kind = wire::ResumeCheck::kRounding;
    }
    return verdict;
}

// Returns this rank's vote in a reduction with kMax that selects the lowest rank for which `is_candidate` is true.
int vote_for_lowest(const ddlaunch::World& world, bool is_candidate) {
    return is_candidate ? world.world_size - world.rank : 0;
}

// Returns the `text` of the rank that has won such a vote, or "" if there was no candidate. All ranks must call it.
std::string text_of_winner(const ddlaunch::World& world, int vote, std::string text) {
    if (vote == 0) {
        return "";
    }
    ddlaunch::broadcast(text, world.world_size - vote);
    return text;
}

bool has_steps(const std::vector<Sample>& samples) {
    return std::ranges::any_of(samples, [](const Sample& one) { return one.moment != Moment::kSnapshot; });
}

void append_samples(std::vector<Sample>& to, std::vector<Sample> samples, Moment moment) {
    for (Sample& sample : samples) {
        to.emplace_back(std::move(sample)).moment = moment;
    }
}

}  // namespace

void ResumeCheck::on_snapshot_found(const wire::SnapshotId& snapshot) {
    resumed_step_ = snapshot.step;
    resumed_world_size_ = static_cast<int>(snapshot.world_size);
    notes_.read(snapshot);
}

void ResumeCheck::on_snapshot_begun(std::uint64_t step) {
    if (engine_.session().uses_pieces) {
        first_notes_ = notes_.on_snapshot(step);
    }
    steps_since_snapshot_ = 0;
    unsent_.clear();
    notes_update_ = true;
}

bool ResumeCheck::wants(SamplePoint point) const {
    switch (point) {
        case SamplePoint::kStep:
            return steps_since_snapshot_ < kCheckedSteps || (is_open() && has_earlier_steps_);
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

void ResumeCheck::add_loss(std::string clause) {
    if (loss_.empty()) {
        loss_ = clause;
    }
    add_doubt(std::move(clause));
}

void ResumeCheck::send_notes() {
    if (!unsent_.empty() || !first_notes_.empty()) {
        const CheckClock::time_point began = CheckClock::now();
        append_samples(unsent_, std::exchange(at_snapshot_, {}), Moment::kSnapshot);
        notes_.add(std::exchange(first_notes_, {}) + encode_note(std::exchange(unsent_, {})));
        engine_.add_check_time(CheckClock::now() - began);
    }
}

// The verdict is the worst finding of any rank, and among equal findings that of the lowest rank. If that rank has no
// doubts of its own, the verdict includes the doubts of the lowest rank that has some.
Verdict ResumeCheck::agree_on_verdict() {
    using Kind = Finding::Kind;
    const ddlaunch::World& world = engine_.session().world;
    Finding finding = close();
    const std::string loss = loss_.empty() && finding.has_lost_replica ? finding.doubts : loss_;
    const std::array<int, 6> own{static_cast<int>(finding.kind) * world.world_size + vote_for_lowest(world, true) - 1,
                                 vote_for_lowest(world, !finding.doubts.empty()),
                                 vote_for_lowest(world, !loss.empty()),
                                 finding.kind == Kind::kNoEvidence,
                                 finding.kind == Kind::kDifferent && !finding.is_harmless,
                                 static_cast<int>(compare_with_earlier_resume(finding))};
    const auto [worst, doubting, losing, has_gaps, matters, earlier_resume] =
        ddlaunch::all_reduce(own, ddlaunch::Reduction::kMax);
    const auto kind = static_cast<Kind>(worst / world.world_size);
    const std::string doubts =
        text_of_winner(world, doubting, concat({"on rank ", std::to_string(world.rank), " ", finding.doubts}));
    if (finding.doubts.empty()) {
        finding.doubts = doubts;
    }
    if (has_gaps != 0 && (kind == Kind::kExact || kind == Kind::kRounding)) {
        finding.steps += " on all ranks that had recorded them";
    }
    Verdict verdict =
        verdict_of(kind, doubting != 0, text_of_winner(world, worst % world.world_size + 1, line_of(finding)));
    verdict.loss = text_of_winner(world, losing, loss);
    verdict.facts = {.do_steps_differ = kind == Kind::kDifferent,
                     .is_difference_harmless = matters == 0,
                     .is_state_lost = losing != 0,
                     .earlier_resume = static_cast<EarlierResume>(earlier_resume),
                     .change = kind == Kind::kDifferent ? agree_on_change() : SetupPart::kNone};
    return verdict;
}

// A process that has survived the restart may still hold state that a new process lacks, so its resume is no evidence.
void ResumeCheck::note_for_second_resume() {
    if (engine_.session().world.state_source < 0) {
        notes_.add(note_of(kResumeSamplesMagic, evidence_.repeated));
        // The note is sent without waiting. The answer to this request shows that the agent has it.
        static_cast<void>(engine_.observed());
    }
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
    const std::string& notes = notes_.found();
    evidence_.earlier = decode_notes(notes);
    evidence_.repeated = sample(state);
    has_earlier_steps_ = has_steps(evidence_.earlier);
    if (evidence_.earlier.empty() && !notes.empty() && bodies_of_notes(kStepsMagic, notes).empty()) {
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
    return judge_resume(evidence_);
}

// A rank whose own steps agree with the original run needs no earlier resume, and leaves the answer to the others.
EarlierResume ResumeCheck::compare_with_earlier_resume(const Finding& finding) const {
    auto resumes = notes_in<std::vector<Sample>>(kResumeSamplesMagic, notes_.found());
    // A resume in which this rank could not sample its steps shows nothing.
    std::erase_if(resumes, std::not_fn(has_steps));
    if (resumes.empty() || engine_.session().world.state_source >= 0) {
        return finding.kind == Finding::Kind::kDifferent ? EarlierResume::kAbsent : EarlierResume::kAgrees;
    }
    const bool do_agree = do_resumes_agree(std::move(resumes.back()), evidence_.repeated);
    return do_agree ? EarlierResume::kAgrees : EarlierResume::kDisagrees;
}

// A rank whose notes were lost with its former node compares itself with the earlier setup of another rank.
SetupPart ResumeCheck::agree_on_change() {
    const ddlaunch::World& world = engine_.session().world;
    RunSetup earlier = notes_.found_setup();
    const int vote = ddlaunch::all_reduce(vote_for_lowest(world, !earlier.empty()), ddlaunch::Reduction::kMax);
    const std::string of_other_rank = text_of_winner(world, vote, wire::encode_fields(earlier));
    if (earlier.empty()) {
        earlier = wire::decode_fields<RunSetup>(of_other_rank).value_or(RunSetup());
    }
    const auto change = static_cast<int>(changed_part(earlier, notes_.setup()));
    return static_cast<SetupPart>(ddlaunch::all_reduce(change, ddlaunch::Reduction::kMax));
}

std::string ResumeCheck::line_of(const Finding& finding) const {
    return concat({"the resume from step ", std::to_string(resumed_step_), " ", predicate_of(finding)});
}

}  // namespace ddl::state
