// Checks that a resume has restored all state: the two steps after the snapshot must change the state in the same way
// as they did in the run that took the snapshot. The interfaces for all languages use this check.
//
// OpenTraining owns the ResumeCheck, and calls it from the training thread. It samples the state in the steps after
// each snapshot, and gives the samples to the agent as notes. It samples the state again when a resume repeats those
// steps. Only the calls that take samples wait for a device, and only agree_on_verdict() waits for the other ranks.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/message.hpp"
#include "state/check/finding.hpp"
#include "state/check/response.hpp"
#include "state/check/snapshot_notes.hpp"
#include "wire/job_note.hpp"

namespace ddl::state {

// The points in a training loop at which the state can be sampled. They correspond to ddl_check_point in the C
// interface.
enum class SamplePoint : std::uint8_t { kResume, kSnapshot, kUpdate, kStep };

// The outcome of the check. agree_on_verdict() returns the same verdict on all ranks.
struct Verdict {
    wire::ResumeCheck kind = wire::ResumeCheck::kUnchecked;
    UserMessage message{};
    LogLevel level = LogLevel::kInfo;
    // What the ranks have found. The members that describe the launch have their default values.
    ResumeFacts facts{};
    // If `facts.is_state_lost`, a clause that names the lost state.
    std::string loss{};
};

class ResumeCheck {
public:
    static constexpr std::size_t kMaxObservedInStep = 8;

    explicit ResumeCheck(SnapshotEngine& engine) : engine_(engine) {
    }

    [[nodiscard]] SnapshotNotes& notes() {
        return notes_;
    }
    // Notes which snapshot is being resumed. The check itself begins when reach() is called with kResume.
    void on_snapshot_found(const wire::SnapshotId& snapshot);
    void on_snapshot_begun(std::uint64_t step);

    // Whether reach() would read the state at this point. The caller must call reach() after every step, but may pass
    // no tensors if this returns false.
    [[nodiscard]] bool wants(SamplePoint point) const;
    void reach(SamplePoint point, std::span<const CheckedTensor> state);
    void observe(std::span<const CheckedTensor> value);
    void add_doubt(std::string clause);
    // Records a doubt about state that is certainly lost, and that the training changes.
    void add_loss(std::string clause);
    void suggest_cause(std::string clause) {
        evidence_.suggested_cause = std::move(clause);
    }
    void send_notes();

    // Whether the check of a resume has begun and has no verdict yet.
    [[nodiscard]] bool is_open() const {
        return steps_since_resume_.has_value();
    }
    [[nodiscard]] bool is_verdict_due() const {
        return steps_since_resume_ == kCheckedSteps;
    }
    // Ends the check, and combines the findings of all ranks. It is a collective call, so all ranks must make it.
    [[nodiscard]] Verdict agree_on_verdict();
    // After the verdict, leaves this resume's samples with the agent, for a second resume to compare its own with.
    void note_for_second_resume();
    // Ends the check with this rank's finding alone. It is for a program that leaves before the ranks can agree.
    [[nodiscard]] Verdict verdict_of_this_rank();

private:
    void begin(std::span<const CheckedTensor> state);
    [[nodiscard]] std::vector<Sample> sample(std::span<const CheckedTensor> tensors);
    void record(std::vector<Sample> samples, Moment in_first_step, std::optional<Moment> in_second_step);
    [[nodiscard]] bool has_earlier(Moment moment) const;
    [[nodiscard]] Finding close();
    [[nodiscard]] EarlierResume compare_with_earlier_resume(const Finding& finding) const;
    [[nodiscard]] SetupPart agree_on_change();
    [[nodiscard]] std::string line_of(const Finding& finding) const;

    SnapshotEngine& engine_;
    SnapshotNotes notes_{engine_};
    std::vector<std::uint64_t> observed_ids_;  // The id of each value that observe() has sampled in this step.

    // The next five members concern the last snapshot that this process has taken.
    int steps_since_snapshot_ = kCheckedSteps;
    // Whether the next optimiser update is sampled. That sample is needed if the job stops before the step ends.
    bool notes_update_ = false;
    // The notes and the samples from the moment of the snapshot, and the later samples, until they are sent.
    std::string first_notes_;
    std::vector<Sample> at_snapshot_;
    std::vector<Sample> unsent_;

    // The remaining members concern the snapshot that this process has loaded.
    std::uint64_t resumed_step_ = 0;
    int resumed_world_size_ = 0;
    std::optional<int> steps_since_resume_;
    ResumeEvidence evidence_;
    bool has_earlier_steps_ = false;  // Whether the earlier run has sampled anything after the snapshot.
    std::string loss_;                // The first clause that add_loss() was given.
};

}  // namespace ddl::state
