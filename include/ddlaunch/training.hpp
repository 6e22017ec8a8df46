// ddlaunch::Training: a program names its state once, and goes on from it after any fault, at any world size.
//
//   const std::vector state{ddlaunch::replicated("weights", weights), ddlaunch::own("random", engine)};
//   ddlaunch::Training training(world, "snapshots", state);
//   for (; training.step() < steps; training.step_done()) {
//       train(weights, engine);
//   }
//   training.finish();
//
// named_state.hpp says what can be named. snapshots.hpp describes the threads and signals that keep the
// state. Without an agent of ddlaunch, a Training only counts the steps, unless DDLAUNCH_DEBUG_SNAPSHOT is set.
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

// The same on all ranks.
struct TrainingOptions {
    // Any text that names the training. If it is empty, a new launch continues only with the same program file,
    // arguments and settings files. A file that the arguments name counts as output, and is not compared, if rank 0 has
    // it open for writing at its first snapshot. Give each training of a program, such as a fold, its own text.
    std::string identity{};
    double stall_budget = 0;  // this and the next are as in SnapshotOptions
    std::chrono::seconds disk_interval{300};
    // The step of a checkpoint that the program has loaded itself. An older snapshot is not loaded.
    std::uint64_t first_step = 0;
    // Copy the state while the next step computes. The program must then call wait_copied() in each step.
    bool overlap = false;
    // Set this if own() state is valid only at one world size, as with a stream that is split by rank. The job then
    // does not grow, and waits for a lost node.
    bool keep_world_size = false;
    Store::Timeout timeout = Store::kDefault;  // limits the constructor's wait for the other ranks (300 s)
};

class DDLAUNCH_API Training {
public:
    // Loads the newest snapshot of this training into the state, if there is one. If a name, type or shape does not
    // fit on any rank, all throw std::invalid_argument with the tensor's name; state and snapshot stay as they are,
    // and the job is not restarted. Under --resume=latest, if the training has finished, the process exits with 0.
    // Under --resume=latest or a step, state that the snapshot lacks keeps its initial value.
    DDLAUNCH_VECTORS Training(const World& world, const std::string& directory, std::vector<NamedState> state,
                              const TrainingOptions& options = {});
    // Initialise the state in each round: before the first snapshot, a new round begins at the first step again.
    DDLAUNCH_VECTORS Training(Round& round, const std::string& directory, std::vector<NamedState> state,
                              const TrainingOptions& options = {});
    Training(Training&& other) noexcept;
    Training& operator=(Training&& other) noexcept;
    ~Training();

    [[nodiscard]] std::uint64_t step() const noexcept;  // the number of steps that are done
    [[nodiscard]] bool resumed() const noexcept;        // whether the state has come from a snapshot
    // Whether finish() was called, also before a resume. A loop that ends by `break` must then be skipped.
    [[nodiscard]] bool finished() const noexcept;

    // Counts a step, after its last change to the state, and takes a snapshot if one is due. The two calls after a
    // snapshot or a resume read a sample of the state, and wait for the device to do so. The second call after a resume
    // waits for the other ranks, and under --strict throws CheckpointError if the resume differs. Other calls cost some
    // nanoseconds.
    void step_done();

    // Optionally records a value that enters this step, such as the batch, so that the check of a resume can name it as
    // the cause of a difference. It accepts the types of named_state.hpp. A sample of the value is read only in the two
    // steps after a snapshot, by the first eight calls of each. A planned stop waits until the step after its snapshot
    // has made those calls.
    template <class Value>
    void observe(const std::string& name, const Value& value) {
        observe_pieces(name, detail::lister_by_reference(value));
    }

    // With TrainingOptions::overlap, call it before the step changes, moves or frees state, or queues work on a device
    // that does. Values on the host under 64 KiB, such as engines and samplers, are copied at once and may change.
    void wait_copied();

    // Call it right after the last step. If the job then succeeds, its snapshots are removed; if it fails, it resumes
    // at the end. Without this call, the next launch goes on from the newest snapshot.
    void finish();

private:
    void observe_pieces(const std::string& name, const detail::PieceLister& list);

    struct State;
    std::unique_ptr<State> state_;
};

}  // namespace ddlaunch
