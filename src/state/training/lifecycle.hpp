// Decides which state an opened training starts from, and how it stops and finishes.
//
// This class does no I/O. Each rank's OpenTraining owns one Lifecycle. The interfaces for C++, C, Python's loops and
// the trainers only report facts to it and follow its answers. docs/reference/trainings.md states the rules for users.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

namespace ddl::state {

class Lifecycle {
public:
    // The outcome of the search for a snapshot, and the conditions under which the training resumes.
    struct Resume {
        bool has_snapshot = false;
        bool is_explicit = false;  // the user has passed --resume=latest or a step
        // Whether the program runs under run_elastic, where its objects may survive from one round to the next.
        bool is_in_process = false;
        // How many steps after the snapshot its run could have made without taking the next one.
        std::uint64_t interval = 0;
    };
    // Facts about the loaded snapshot that the caller passes to start(), since only the caller can read its content.
    struct SnapshotFacts {
        // Whether the snapshot was taken at the end of the training.
        bool is_last = false;
        // How far the program's own checkpoint is ahead of the snapshot, in steps.
        std::int64_t checkpoint_lead = 0;
    };
    struct Start {
        bool loads = false;
        // Whether the training has already finished, so that the caller runs no step.
        bool is_finished = false;
        // Whether the next steps are compared with the same steps of the run before the resume.
        bool is_checked = false;
        // Whether the caller must take a snapshot before the first step, and wait until it is complete.
        bool takes_snapshot = false;
        // Whether the program may have named state that the snapshot lacks. Such state keeps its initial value.
        bool allows_new_state = false;
        bool prefers_checkpoint = false;  // Whether the program's own checkpoint has won over a snapshot.
    };

    // Reports the outcome of the resume. It is never called in a process that runs without a ddlaunch agent.
    void on_resumed(const Resume& resume);
    void on_read_only_start(bool has_snapshot) {
        is_resumed_ = has_snapshot;
    }
    // Sets the snapshot aside if the program's own checkpoint is more than its interval ahead, and returns whether it
    // is aside. A checkpoint that is less far ahead loses, because it holds less state and cannot be checked.
    bool prefer_checkpoint(std::int64_t lead);
    [[nodiscard]] Start start(const SnapshotFacts& snapshot);
    // Returns true for the first step of a training that had finished before the resume.
    [[nodiscard]] bool on_step() {
        return std::exchange(is_finished_, false);
    }

    // Postpones a planned stop of the job, so that the caller can sample the next step first. Normally the job stops
    // right after the snapshot that was taken for the stop.
    void delay_stop() {
        delays_stop_ = true;
    }
    [[nodiscard]] bool stops_after_snapshot(bool is_before_stop);
    [[nodiscard]] bool stops_after_delay() {
        return std::exchange(is_stop_pending_, false);
    }

    // Whether the caller should take a snapshot at the end of the training. With that snapshot, no step has to be
    // repeated if the program fails later, for example while it saves its model.
    [[nodiscard]] bool wants_last_snapshot() const {
        return resume_ && !is_finished_;
    }
    void on_finish() {
        is_finished_ = true;
    }

    [[nodiscard]] bool is_resumed() const {
        return is_resumed_;
    }
    [[nodiscard]] bool is_finished() const {
        return is_finished_;
    }

private:
    std::optional<Resume> resume_;
    bool prefers_checkpoint_ = false;
    bool is_resumed_ = false;
    bool is_finished_ = false;
    bool delays_stop_ = false;
    bool is_stop_pending_ = false;
};

}  // namespace ddl::state
