// ddlaunch::Training saves and restores a training's state. The program lists its state once, and after a failure it
// resumes from the newest snapshot, at any world size.
//
//   const std::vector state{ddlaunch::replicated("weights", weights), ddlaunch::own("random", engine)};
//   ddlaunch::Training training(world, "snapshots", state);
//   for (; training.step() < steps; training.step_done()) {
//       train(weights, engine);
//   }
//   training.finish();
//
// named_state.hpp lists the types that the state may have. snapshots.hpp describes the threads and signals that
// snapshots use. If the program does not run under ddlaunch, a Training only counts the steps, unless
// DDLAUNCH_DEBUG_SNAPSHOT is set. That variable names a snapshot, which each training with the snapshot's identity
// loads without waiting for other ranks. It works alone or under ddlaunch, and also after recompiling.
//
// All ranks make the same calls for the same steps. An object serves one round and one thread at a time. Calls throw
// CheckpointError, StoreError or RoundBroken, and std::invalid_argument when they are misused.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include <ddlaunch/export.hpp>
#include <ddlaunch/named_state.hpp>
#include <ddlaunch/snapshots.hpp>

namespace ddlaunch {

// All ranks must pass the same options.
struct TrainingOptions {
    // Any text that identifies the training. If it is empty, a new launch resumes only if it has the same program file,
    // arguments and settings files. A file that the arguments name counts as output, and is not compared, if rank 0 has
    // it open for writing at its first snapshot. If a program runs several trainings, such as the folds of a
    // cross-validation, give each its own text.
    std::string identity{};
    // The fraction of the time that snapshots may cost. With 0, the library chooses how often to take them.
    double stall_budget = 0;
    // How often a snapshot is written to disk. SnapshotOptions has the details of stall_budget and disk_interval.
    std::chrono::seconds disk_interval{300};
    // The step of a checkpoint that the program has loaded itself. It wins over a snapshot only if it is more than that
    // snapshot's interval ahead. So a loop that calls step() at all must take its position from there.
    std::uint64_t first_step = 0;
    // Copy the state while the next step computes. The program must then call wait_copied() in each step.
    bool overlap = false;
    // Set this if own() state is valid only at one world size, as with a stream that is split by rank. The job then
    // does not grow, and waits for a lost node.
    bool keep_world_size = false;
    Store::Timeout timeout = Store::kDefault;  // limits the constructor's wait for the other ranks (default 300 s)
};

class DDLAUNCH_API Training {
public:
    // Loads the newest snapshot of this training into the state, if there is one. If a name, type or shape differs from
    // the snapshot's on any rank, all ranks throw std::invalid_argument with the tensor's name. The state and the
    // snapshot then stay unchanged, and the job is not restarted.
    //
    // Under --resume=latest, the process exits with 0 if the training has already finished. Under --resume=latest or
    // --resume=STEP, state that the snapshot lacks keeps its initial value.
    DDLAUNCH_VECTORS Training(const World& world, const std::string& directory, std::vector<NamedState> state,
                              const TrainingOptions& options = {});
    // The constructor for a round of run_elastic. Initialise the state anew in each round, because a round that finds
    // no snapshot yet starts at the first step again.
    DDLAUNCH_VECTORS Training(Round& round, const std::string& directory, std::vector<NamedState> state,
                              const TrainingOptions& options = {});
    Training(Training&& other) noexcept;
    Training& operator=(Training&& other) noexcept;
    ~Training();

    [[nodiscard]] std::uint64_t step() const noexcept;  // the number of steps that are done
    [[nodiscard]] bool resumed() const noexcept;        // whether the state has come from a snapshot
    // Returns whether finish() has been called, in this process or in the run that took the loaded snapshot. If the
    // training loop ends by `break`, the program must skip the loop when this is true.
    [[nodiscard]] bool finished() const noexcept;

    // Counts a completed step, and takes a snapshot if one is due. Call it after the step's last change to the state.
    // To check that a resume is exact, the two calls after a snapshot or a resume read a sample of the state, for which
    // they wait for the device. The second call after a resume waits for the other ranks. If the steps differ
    // from the original run's, it may restart the job, or end it and throw CheckpointError. A few calls a minute
    // read a sample of the weights, and wait only if it looks wrong. Other calls cost a few nanoseconds.
    void step_done();

    // Optionally records an input of this step, such as the batch. If the steps after a resume differ from the original
    // run's, the report can then name that input as the cause. It accepts the types of named_state.hpp. A sample of the
    // value is read only in the two steps after a snapshot, and only by the first eight calls in each step. A planned
    // stop of the job waits until the step after its snapshot has made those calls.
    template <class Value>
    void observe(const std::string& name, const Value& value) {
        observe_pieces(name, detail::lister_by_reference(value));
    }

    // Waits for the background copy of the state. With TrainingOptions::overlap, call it before the step changes, moves
    // or frees state, or queues device work that does. Host values under 64 KiB, such as random engines and samplers,
    // are copied at once, so they may change before this call.
    void wait_copied();

    // Marks the training as finished. Call it right after the last step. If this process then exits with 0 and the job
    // succeeds, its snapshots are removed; otherwise it resumes after the last step. Without this call, the next launch
    // resumes from the newest snapshot.
    void finish();

private:
    void observe_pieces(const std::string& name, const detail::PieceLister& list);

    struct State;
    std::unique_ptr<State> state_;
};

}  // namespace ddlaunch
