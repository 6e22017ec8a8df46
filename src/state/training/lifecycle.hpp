// Decides the course of one call: which training it continues, what it starts from, and how it stops and finishes.
//
// Pure. Each rank's OpenTraining owns one. C++, C, Python's loops and the trainers report facts and obey the answers,
// and have no such rules of their own. docs/reference/trainings.md states the rules for users. Only rank 0 chooses the
// training, so only its Lifecycle has a TrainingTracker.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "state/check/finding.hpp"
#include "state/training/tracker.hpp"

namespace ddl::state {

class Lifecycle {
public:
    // How well the program's own checkpoint restores a training.
    enum class CheckpointKind : std::uint8_t {
        kExact,
        kInexact,  // it lacks each rank's buffers or the loader's random state, as a trainer's checkpoint does
        kPartial,  // it lacks more, such as the optimiser, so any snapshot is better
    };
    // What the library knows after the resume.
    struct Resume {
        bool has_snapshot = false;
        bool is_explicit = false;    // the user has passed --resume=latest or a step
        bool is_in_process = false;  // under run_elastic, the program's objects may outlive a round
        bool is_on_probation = false;
    };
    // What only the caller can read from the snapshot.
    struct SnapshotFacts {
        bool is_last = false;              // the training's end has taken it
        std::int64_t checkpoint_lead = 0;  // how far the program's own checkpoint is ahead of it, in any unit
    };
    struct Start {
        bool loads = false;
        bool is_finished = false;       // the call makes no step
        bool is_checked = false;        // the next steps are compared with those before the resume
        bool takes_snapshot = false;    // the caller takes one before the first step, and waits for it
        bool allows_new_state = false;  // named state that the snapshot lacks keeps its initial value
    };

    // On rank 0. A further call discards the first one's choice.
    TrainingTracker& open(ChoiceRequest request, std::uint64_t generation, std::vector<TrainingNote> launch);
    [[nodiscard]] TrainingTracker* tracker() {
        return tracker_ ? &*tracker_ : nullptr;
    }

    // The step that a snapshot must have to win over the program's own checkpoint.
    [[nodiscard]] static std::uint64_t oldest_step(std::uint64_t checkpoint_step, CheckpointKind kind);
    void on_resumed(const Resume& resume);  // without an agent this is never called
    void on_read_only_start(bool has_snapshot) {
        is_resumed_ = has_snapshot;
    }
    [[nodiscard]] Start start(const SnapshotFacts& snapshot);
    void on_step();

    // On probation (choice.hpp), the caller changes none of the training's files. A probation also fails if the call
    // loads nothing, or begins a snapshot, finishes or leaves before the verdict. The caller then ends the job.
    void on_late_state(std::uint64_t digest);  // on rank 0; see Origin
    void on_verdict(StepAgreement steps);
    [[nodiscard]] bool is_on_probation() const {
        return resume_ && resume_->is_on_probation;
    }
    [[nodiscard]] const std::string& refusal() const {  // empty unless the probation has failed
        return refusal_;
    }

    // A planned stop comes right after its snapshot, unless the caller first wants to observe the next step.
    void delay_stop() {
        delays_stop_ = true;
    }
    void on_snapshot_begun();
    [[nodiscard]] bool stops_after_snapshot(bool is_before_stop);
    [[nodiscard]] bool stops_after_delay() {
        return std::exchange(is_stop_pending_, false);
    }

    // The last snapshot spares all steps if the program fails later, for example while it saves its model.
    [[nodiscard]] bool wants_last_snapshot() const {
        return resume_ && !is_finished_;
    }
    void on_finish();
    void on_leave();  // the program runs on without finishing the training, and neither an error nor a stop is why

    [[nodiscard]] bool is_resumed() const {
        return is_resumed_;
    }
    [[nodiscard]] bool is_finished() const {
        return is_finished_;
    }
    [[nodiscard]] std::vector<UserLine> take_lines() {
        return std::exchange(lines_, {});
    }

private:
    void fail_probation(std::string_view reason = "no step could be repeated to test whether that matters");

    std::optional<TrainingTracker> tracker_;
    std::optional<Resume> resume_;
    std::vector<UserLine> lines_;
    std::string refusal_;
    bool is_resumed_ = false;
    bool is_finished_ = false;
    bool delays_stop_ = false;
    bool is_stop_pending_ = false;
};

}  // namespace ddl::state
