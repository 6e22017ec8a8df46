// ddlaunch::Snapshots saves a training's state as often as every few seconds, so that the state survives the loss of a
// worker or a node, and the end of the job.
//
//   ddlaunch::Snapshots snapshots(world, "snapshots");
//   if (const auto newest = snapshots.resume()) {
//       newest->copy_to(weights, momentum);
//       step = newest->step();
//   }
//   for (; step < last; ++step) {
//       if (snapshots.due(step)) {
//           snapshots.take(step, weights, momentum);
//       }
//       train(step);
//   }
//
// The calling thread only copies the state into memory that is reused. Threads of the library checksum the copy and
// send it to another node. The agent (the ddlaunch process on each node) writes it to the directory periodically, and
// before it exits. If memory or disk space runs out, the snapshot is skipped with a warning, and nothing throws. The
// same holds for a failed copy from a GPU, unless the error has broken the CUDA context. If the program does not run
// under ddlaunch, resume() finds nothing and due() is always false.
//
// From resume() on, the library catches SIGTERM, SIGUSR1 and SIGUSR2, unless the program handles, ignores or blocks
// them. SIGTERM then ends the process only after a last snapshot. SIGUSR1 and SIGUSR2 ask the agent for a snapshot.
//
// An object serves one round and one thread at a time. Calls throw CheckpointError, StoreError or RoundBroken, and
// std::invalid_argument when they are misused.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <ddlaunch/detail/saved_values.hpp>
#include <ddlaunch/elastic.hpp>
#include <ddlaunch/export.hpp>
#include <ddlaunch/state.hpp>

namespace ddlaunch {

// A snapshot has one part for each rank, and one for the state that is the same on all ranks.
enum class SnapshotPart { kOwn, kReplicated };

// Describes a range of host memory, or a range within a single allocation on a CUDA device. Functions that take values,
// such as Snapshots::take(), also accept a Buffer or a vector of Buffers.
class Buffer {
public:
    Buffer(void* start, std::size_t bytes) noexcept : start_(static_cast<char*>(start)), bytes_(bytes) {
    }
    [[nodiscard]] char* data() const noexcept {
        return start_;
    }
    [[nodiscard]] std::size_t size() const noexcept {
        return bytes_;
    }

private:
    char* start_;
    std::size_t bytes_;
};

// All ranks must pass the same options.
struct SnapshotOptions {
    // Any text that identifies the training. Snapshots with a different identity are neither loaded nor changed. If the
    // text is empty, the program's arguments and its executable identify the training (docs/reference/trainings.md).
    std::string identity;
    // The fraction of the training's time that snapshots may cost. The cost is the time for which they block the
    // training, plus the network time that their copies take from it. With 0, the library chooses the interval that
    // balances this cost against the work that the job would lose in failures.
    double stall_budget = 0;
    // How often a snapshot is written to disk. The interval grows if writing would take over a tenth of the time.
    std::chrono::seconds disk_interval{300};
    // Allows a resume at a different world size, if both the saving and the resuming launch set it. Rank r then gets
    // the kOwn part of rank r % Snapshot::world_size(). Otherwise a snapshot with kOwn parts fixes the job's world
    // size, and a launch that cannot reach that size is refused.
    bool any_world_size = false;
};

// A snapshot that Snapshots::resume() has found. Its memory and folders stay allocated while any copy of this object
// exists, so destroy it soon after loading.
class DDLAUNCH_API Snapshot {
public:
    [[nodiscard]] std::uint64_t step() const noexcept;
    // Returns the world size at which the snapshot was taken.
    [[nodiscard]] int world_size() const noexcept;
    // Returns true if this rank's data came from memory, and false if it was read from a file.
    [[nodiscard]] bool from_memory() const noexcept;

    // Returns the buffers that were written to `part`, concatenated without padding. The start is aligned to 64 bytes.
    [[nodiscard]] std::string_view bytes(SnapshotPart part) const noexcept;
    // Fills the buffers in order from bytes(part), starting at `offset`. If the part has too few bytes, it throws and
    // changes no buffer.
    DDLAUNCH_VECTORS void read(SnapshotPart part, std::size_t offset, const std::vector<Buffer>& buffers) const;
    // Returns the path of a folder with the files that the program had written into Snapshots::folder().
    [[nodiscard]] std::string folder(SnapshotPart part) const;

    // Restores `values`, which must match those that were passed to take() or take_replicated(). If their total size
    // differs from the saved size, it throws and changes nothing.
    template <class... Values>
    void copy_to(Values&&... values) const {
        std::vector<Buffer> buffers;
        [[maybe_unused]] const auto add = [&buffers](void* start, std::size_t size) {
            buffers.emplace_back(start, size);
        };
        (detail::visit_memory(values, add), ...);
        fill(buffers);
    }

private:
    friend class Snapshots;
    struct State;
    explicit Snapshot(std::shared_ptr<State> state);
    DDLAUNCH_VECTORS void fill(const std::vector<Buffer>& buffers) const;

    std::shared_ptr<State> state_;
};

class DDLAUNCH_API Snapshots {
public:
    // `directory` need not exist or be shared between the nodes.
    DDLAUNCH_STRINGS Snapshots(const World& world, const std::string& directory, const SnapshotOptions& options = {});
    DDLAUNCH_STRINGS Snapshots(Round& round, const std::string& directory, const SnapshotOptions& options = {});

    // Returns false if this process does not run under a ddlaunch agent that can hold snapshots.
    [[nodiscard]] bool enabled() const noexcept;

    // Returns the newest complete snapshot of this training, if there is one. All ranks call it once, before the calls
    // below, and all get the same snapshot. `at_least` is the step of the program's own newest checkpoint; only rank
    // 0's value is used, and no older snapshot is returned. `timeout` limits the wait for the other ranks (default 300
    // s).
    //
    // An unusable snapshot is skipped with a warning. A snapshot also counts as unusable if it has happened twice that
    // a worker resumed from it and then failed before calling due(). The launcher's --resume option may select a
    // different snapshot. Under --resume=latest, if an earlier launch has finished the training, the process exits here
    // with 0.
    [[nodiscard]] std::optional<Snapshot> resume(std::uint64_t at_least = 0, Store::Timeout timeout = Store::kDefault);
    // Reports that the snapshot has been loaded, so that a later failure of this worker is not blamed on the snapshot.
    // This is useful if the program does much between resume() and its first due(), such as opening its data.
    void mark_loaded() noexcept;

    // Returns whether to take a snapshot now; the answer is the same on all ranks. `step` is the number of completed
    // steps. All ranks must call it with the same increasing sequence of steps. The call costs a few nanoseconds and
    // reports the job's progress to the agent, as checkpoint_requested() does. The program may call both functions with
    // the same steps.
    [[nodiscard]] bool due(std::uint64_t step) noexcept;

    // Takes a snapshot of this rank's `values`. All ranks must call it for the same step, which need not be due. The
    // snapshot becomes usable for a resume a little later, when the parts of all ranks are safely stored.
    template <class... Values>
    void take(std::uint64_t step, const Values&... values) {
        begin(step);
        write(SnapshotPart::kOwn, detail::bytes_to_save(values...));
        done();
    }
    // Like take(), but for state that is equal on all ranks. One rank of each node writes the state, and it can be
    // loaded at any world size.
    template <class... Values>
    void take_replicated(std::uint64_t step, const Values&... values) {
        begin(step);
        write(SnapshotPart::kReplicated, detail::bytes_to_save(values...));
        done();
    }

    // take_async() and take_replicated_async() copy the values in the background while the program computes. You may
    // read the values meanwhile. Call wait_copied() before you change or free them, or queue device work that does:
    //
    //   if (snapshots.due(step)) {
    //       snapshots.take_async(step, weights, momentum);
    //   }
    //   compute_gradients();
    //   snapshots.wait_copied();
    //   update(weights, momentum);
    template <class... Values>
    void take_async(std::uint64_t step, Values&&... values) {
        begin(step);
        write_async(SnapshotPart::kOwn, lasting_bytes<Values...>(values...));
        done();
    }
    template <class... Values>
    void take_replicated_async(std::uint64_t step, Values&&... values) {
        begin(step);
        write_async(SnapshotPart::kReplicated, lasting_bytes<Values...>(values...));
        done();
    }
    // Waits for the background copy of take_async(), and confirms that the values have not changed meanwhile. If no
    // copy is pending, it costs a few nanoseconds. The snapshot fails with a warning if a spot check finds changed
    // values, or if the program first calls begin(), wait(), finish() or due() for a later step. After such a failure,
    // later snapshots are copied synchronously. The destructor discards a snapshot that this call has not confirmed.
    void wait_copied();

    // Starts a snapshot. begin(), write() and done() together do what take() does. begin() first waits until the
    // previous snapshot is complete or has failed.
    void begin(std::uint64_t step);
    // Returns whether this rank writes `part`. If it does not, the data that it passes for that part is ignored.
    [[nodiscard]] bool writes(SnapshotPart part) const noexcept;
    // Appends the buffers to `part`. For device memory, it first waits for the work that is queued on that device.
    DDLAUNCH_VECTORS void write(SnapshotPart part, const std::vector<std::string_view>& buffers);
    // Like write(), but the copy starts in done() and runs in the background until wait_copied(). done() finishes the
    // copy itself before a planned stop of the job, when memory is short, and for host buffers under 64 KiB. A rank
    // that does not write the replicated part helps to copy it, if it passes the same list of buffers as the writing
    // rank. The contents of the buffers must then be equal on both ranks.
    DDLAUNCH_VECTORS void write_async(SnapshotPart part, const std::vector<std::string_view>& buffers);
    // Returns an empty folder in which the program can write files. The files that done() finds there are added to
    // `part`. Throws CheckpointError if the folder can be created neither in memory nor in the snapshot directory; call
    // abandon() in that case. Files are slower than buffers.
    [[nodiscard]] std::string folder(SnapshotPart part);
    // Ends the snapshot that begin() has started. It refuses state that an aborted NCCL collective may have corrupted.
    // If the launcher is about to stop the job, done() waits until the snapshot is complete, and then up to two seconds
    // for the stop. A program that calls checkpoint_requested() is instead stopped after its next call of that
    // function, and repeats that one step after the resume.
    void done();
    // Cancels the current snapshot, which then fails on all ranks with a warning. Call it in place of done() or
    // wait_copied().
    void abandon(const std::string& reason);

    // Waits until the last snapshot is complete (returns true) or has failed (returns false). The destructor also waits
    // for this, but for at most 2 s.
    bool wait();
    // Marks the training as finished. All ranks must call it. If this process then exits with 0 and the job succeeds,
    // its snapshots are removed, and later launches learn that the training has finished. Otherwise the next launch
    // resumes. After this call, a lack of further steps is not treated as a stalled job.
    void finish();

private:
    template <class... Values>
    static std::vector<std::string_view> lasting_bytes(const std::remove_reference_t<Values>&... values) {
        static_assert(
            ((std::is_lvalue_reference_v<Values> || !detail::owns_saved_memory<std::decay_t<Values>>()) && ...),
            "a temporary would be gone before wait_copied(): pass a variable, or a Buffer");
        return detail::bytes_to_save(values...);
    }

    struct State;
    std::shared_ptr<State> state_;
};

}  // namespace ddlaunch
