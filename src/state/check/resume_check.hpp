// The check of a resume, for all languages: the two steps after a snapshot must change the state as they did before.
//
// Owned by OpenTraining, and called from the training thread. It samples the state in the steps after each snapshot,
// gives those notes to the agent, and samples it again when a resume repeats the steps. Only these calls wait for a
// device, and only the verdict waits for the other ranks.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/message.hpp"
#include "state/check/finding.hpp"
#include "state/engine/engine.hpp"
#include "wire/job_note.hpp"

namespace ddl::state {

enum class SamplePoint : std::uint8_t { kResume, kSnapshot, kUpdate, kStep };  // as ddl_check_point

// The same on all ranks.
struct Verdict {
    wire::ResumeCheck kind = wire::ResumeCheck::kUnchecked;
    StepAgreement steps = StepAgreement::kNone;
    UserMessage message{};
    LogLevel level = LogLevel::kInfo;
};

class ResumeCheck {
public:
    static constexpr std::size_t kMaxObservedInStep = 8;

    explicit ResumeCheck(SnapshotEngine& engine) : engine_(engine) {
    }

    void on_snapshot_found(const LoadedSnapshot& snapshot);  // reaching kResume then begins the check
    void on_snapshot_begun();

    // Whether reach() would read the state. The caller reports each step, with no tensors if none are wanted.
    [[nodiscard]] bool wants(SamplePoint point) const;
    void reach(SamplePoint point, std::span<const CheckedTensor> state);
    void observe(std::span<const CheckedTensor> value);
    void add_doubt(Doubt doubt);
    void suggest_cause(std::string clause) {
        evidence_.suggested_cause = std::move(clause);
    }
    void send_notes();

    [[nodiscard]] bool is_open() const {  // a resume awaits its verdict
        return steps_since_resume_.has_value();
    }
    [[nodiscard]] bool is_verdict_due() const {
        return steps_since_resume_ == kCheckedSteps;
    }
    [[nodiscard]] Verdict agree_on_verdict();      // all ranks call it
    [[nodiscard]] Verdict verdict_of_this_rank();  // for a program that leaves before the ranks can agree

private:
    void begin(std::span<const CheckedTensor> state);
    [[nodiscard]] std::vector<Sample> sample(std::span<const CheckedTensor> tensors);
    void record(std::vector<Sample> samples, Moment in_first_step, std::optional<Moment> in_second_step);
    [[nodiscard]] bool has_earlier(Moment moment) const;
    [[nodiscard]] Finding close();
    [[nodiscard]] std::string line_of(const Finding& finding) const;

    SnapshotEngine& engine_;
    std::vector<std::uint64_t> observed_ids_;  // one for each call of observe() in this step

    // These are about the last snapshot that this process has taken.
    int steps_since_snapshot_ = kCheckedSteps;
    bool notes_update_ = false;        // a stop or a fault may come between the first update and the end of its step
    std::vector<Sample> at_snapshot_;  // sent along with the first note, since it is of no use without one
    std::vector<Sample> unsent_;

    // These are about the snapshot that it has loaded.
    std::uint64_t resumed_step_ = 0;
    int resumed_world_size_ = 0;
    std::optional<int> steps_since_resume_;
    ResumeEvidence evidence_;
};

}  // namespace ddl::state
