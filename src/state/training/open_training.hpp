// One rank's handle on a training in one round. It connects the Lifecycle, which makes the decisions, to the
// SnapshotEngine, which saves and loads the snapshots.
//
// Training, Snapshots and the C interface each own an OpenTraining, and call it from the training thread. Operations
// that the Lifecycle must know about go through this class, and all others go directly to engine(). The methods throw
// the same exceptions as those of Snapshots.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "state/check/resume_guard.hpp"
#include "state/check/weight_watch.hpp"
#include "state/engine/engine.hpp"
#include "state/training/lifecycle.hpp"
#include "state/training/start.hpp"

namespace ddl::state {

class OpenTraining {
public:
    // Deletes an OpenTraining, except in a forked child. There the object is leaked, because its destructor would wait
    // for threads that do not exist in the child.
    struct Closer {
        void operator()(OpenTraining* training) const;
    };
    using Pointer = std::unique_ptr<OpenTraining, Closer>;

    [[nodiscard]] static Pointer open(const ddlaunch::World& world, const std::string& directory,
                                      const ddlaunch::SnapshotOptions& options);
    [[nodiscard]] static Pointer open(ddlaunch::Round& round, const std::string& directory,
                                      const ddlaunch::SnapshotOptions& options);

    [[nodiscard]] SnapshotEngine& engine() {
        return engine_;
    }
    [[nodiscard]] Lifecycle& lifecycle() {
        return lifecycle_;
    }
    [[nodiscard]] ResumeCheck& check() {
        return check_;
    }
    [[nodiscard]] ResumeGuard& guard() {
        return guard_;
    }
    // Returns null before the resume, without an agent, in a forked child, and if the state has no named pieces.
    [[nodiscard]] WeightWatch* weights() {
        return weights_ && !engine_.is_in_forked_child() ? &*weights_ : nullptr;
    }
    // Whether the resume has found the last snapshot before weights that were not finite.
    [[nodiscard]] bool has_found_last_finite() const {
        return has_found_last_finite_;
    }
    // Whether the last done() was for a stop or the end, and has found that the replicas differ. The caller must then
    // take the snapshot again, with each rank's replica.
    [[nodiscard]] bool must_repeat_snapshot() const {
        return must_repeat_snapshot_;
    }
    // Returns the facts about the program, which the caller must fill in before choose().
    [[nodiscard]] ProgramFacts& program() {
        return program_;
    }

    // Lets all ranks agree on which training they run, unless they have done so already. Returns null if there is no
    // agent that holds snapshots.
    TrainingStart* choose(ddlaunch::Store::Timeout timeout);
    // Returns null before choose(), and in a forked child.
    [[nodiscard]] TrainingStart* chosen();
    // Returns null before choose(), in a forked child, and on every rank but rank 0.
    [[nodiscard]] TrainingLead* lead();
    // Reports, before resume(), the step of a checkpoint that the program has loaded. Only rank 0's step counts. Unlike
    // `at_least`, it does not rule out a snapshot that is a little older.
    void set_checkpoint_step(std::uint64_t step) {
        checkpoint_step_ = step;
    }
    [[nodiscard]] std::unique_ptr<LoadedSnapshot> resume(std::uint64_t at_least, ddlaunch::Store::Timeout timeout);
    [[nodiscard]] Lifecycle::Start start(const Lifecycle::SnapshotFacts& snapshot);
    void on_step();
    // Reports that `step` steps are done. If it returns true, the caller must let weights() look at the weights.
    [[nodiscard]] bool on_step_done(std::uint64_t step);
    // reach() passes the state to the resume check, and calls conclude_check() once enough steps have been repeated.
    // conclude_check() reports the verdict. It may restart the job, or end it and throw CheckpointError.
    void reach(SamplePoint point, std::span<const CheckedTensor> state);
    void conclude_check();
    void begin(std::uint64_t step);
    void done();
    void allow_stop();
    void finish();
    void leave();

private:
    OpenTraining(const ddlaunch::World& world, const std::optional<ddlaunch::Round>& round,
                 const std::string& directory, const ddlaunch::SnapshotOptions& options);

    void prepare_check(const wire::SnapshotId& found, const wire::SnapshotId& next);
    [[nodiscard]] bool settle_resume(const wire::SnapshotId& found);
    void abandon_check();
    void report(const Verdict& verdict);

    const bool is_in_process_;  // Whether the program runs under run_elastic, which restarts it within the process.
    std::uint64_t checkpoint_step_ = 0;
    bool has_found_last_finite_ = false;
    bool must_repeat_snapshot_ = false;
    Lifecycle lifecycle_;
    ProgramFacts program_;
    // This is declared before `engine_` so that it is destroyed later, because the engine's copying thread calls into
    // it.
    std::optional<TrainingStart> start_;
    std::optional<ddlaunch::Store> resume_store_;
    SnapshotEngine engine_;
    ResumeCheck check_{engine_};
    ResumeGuard guard_{engine_, check_};
    std::optional<WeightWatch> weights_;
};

}  // namespace ddl::state
