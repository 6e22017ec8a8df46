// Keeps a job from succeeding after a resume that is known to be wrong. It gathers the facts for the rules of
// response.hpp, and then lets the job go on, restarts it, or ends it with exit code 67.
//
// OpenTraining owns the ResumeGuard, and calls it from the training thread. A call that ends the job throws
// CheckpointError, and one that restarts it does not return. It never acts on a training that has not resumed.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "state/check/resume_check.hpp"

namespace ddl::state {

class ResumeGuard {
public:
    struct Resume {
        wire::SeriesId series{};
        wire::SnapshotId found{};
        std::uint64_t run = 0;     // The run number of this round's snapshots.
        bool is_explicit = false;  // Whether the user has passed --resume=latest or a step.
        bool is_strict = false;
        bool names_step = false;  // Whether the user has passed --resume=STEP.
    };

    ResumeGuard(SnapshotEngine& engine, ResumeCheck& check) : engine_(engine), check_(check) {
    }

    void on_resumed(const Resume& resume);
    void on_snapshot_begun(std::uint64_t step) {
        newest_snapshot_ = step;
    }
    // Says whether the loop may count from 0, because it has never asked for its step or has restarted a counter.
    void set_step_unread(bool is_unread) {
        is_step_unread_ = is_unread;
    }

    // Ends the check of the resume, passes its verdict to `report`, and acts on it. All ranks call it.
    void conclude(const std::function<void(const Verdict&)>& report);
    void on_step_done(std::uint64_t step);
    // All ranks call this before the training's last snapshot. LoopRun and LoopFacts explain the arguments.
    void on_loop_end(std::uint64_t step, std::uint64_t steps_into_epoch = 0, bool has_restarted_counter = false);
    void on_step_after_finish();
    // Ends the job. It only warns under --allow-inexact, or if there is no snapshot to show that the training had
    // begun.
    void on_wrong_position(const UserMessage& message) const;

private:
    [[nodiscard]] std::string name_for(const char* purpose) const;
    [[nodiscard]] Response respond(Verdict& verdict);

    SnapshotEngine& engine_;
    ResumeCheck& check_;
    Resume resume_;
    bool is_change_accepted_ = false;  // Only rank 0 knows this.
    // The step of the last snapshot that this process has begun, or 0.
    std::uint64_t newest_snapshot_ = 0;
    bool is_step_unread_ = false;
    // Whether any node has --allow-inexact. The ranks learn that at the verdict.
    bool is_inexact_allowed_ = false;
    // Whether no rank had asked for its step by the time of the verdict.
    bool may_count_from_zero_ = false;
};

}  // namespace ddl::state
