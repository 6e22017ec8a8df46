// ddlaunch::Checkpoints: a training's state on disk and in the agents' memory, found again after any crash.
//
//   ddlaunch::Checkpoints checkpoints(round, "checkpoints");
//   if (const auto newest = checkpoints.load()) {
//       newest->copy_to(weights, momentum);
//       step = newest->step();
//   }
//   checkpoints.keep(step, weights, momentum);    // often: in memory
//   checkpoints.save(step, weights, momentum);    // now and then: on disk
//
// The state is the same on all ranks, except with save_shard(). Under ddlaunch, save() and keep() compare the ranks'
// bytes in their 1st, 2nd, 4th, 8th… call, and warn of a difference. All three refuse state that an aborted NCCL
// collective may have touched. An object serves one round and one thread at a time, and starts no thread.
// Calls throw CheckpointError, StoreError or RoundBroken, and std::invalid_argument when they are misused.
//
// The state must lie in host memory, and a pointer to a GPU's is refused. Copy it to the host after
// nccl::Communicator::wait(), or use a Training, which takes device memory directly.
#pragma once

#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include <ddlaunch/detail/saved_values.hpp>
#include <ddlaunch/elastic.hpp>
#include <ddlaunch/export.hpp>

namespace ddlaunch {

namespace detail {
class CheckpointsAccess;
}

class DDLAUNCH_API CheckpointError : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

// What load() has found. Its memory is shared by the ranks of a node, and is held as long as a copy of this object.
class DDLAUNCH_API Checkpoint {
public:
    [[nodiscard]] std::uint64_t step() const noexcept;
    [[nodiscard]] std::string_view bytes() const noexcept;  // the parts without gaps, starting at a multiple of 64
    [[nodiscard]] bool from_memory() const noexcept;        // false: a file was read

    // Fills the parts, which must have the sizes they were saved with. If their sum differs, throws and changes none.
    template <class... Parts>
    void copy_to(Parts&&... parts) const {
        std::size_t total = 0;
        const auto count = [&total](void*, std::size_t size) {
            total += size;
        };
        (detail::visit_memory(parts, count), ...);
        expect_size(total);
        std::string_view rest = bytes();
        const auto fill = [&rest](void* start, std::size_t size) {
            rest.remove_prefix(rest.copy(static_cast<char*>(start), size));
        };
        (detail::visit_memory(parts, fill), ...);
    }

private:
    friend class Checkpoints;
    struct State;
    explicit Checkpoint(std::shared_ptr<const State> state);
    void expect_size(std::size_t size) const;

    std::shared_ptr<const State> state_;
};

class DDLAUNCH_API Checkpoints {
public:
    // `directory` belongs to one training, and also names its state in memory. It need not exist or be shared between
    // the nodes. Empty: memory only. The newest `files` checkpoints stay in it.
    DDLAUNCH_STRINGS Checkpoints(Round& round, const std::string& directory, int files = 2);
    DDLAUNCH_STRINGS Checkpoints(const World& world, const std::string& directory, int files = 2);

    // Under ddlaunch, a load throws if the job has saved and none of its present nodes has a checkpoint. After this
    // call it warns and finds nothing instead. All ranks call it.
    void allow_starting_over() noexcept;

    // The newest checkpoint of this training that any node has in memory or on disk. All ranks call it, before they
    // save or keep, and all get the same. A damaged file is passed over with a line on stderr; it throws if nothing
    // else is left. After save_shard(), each rank gets its own shard of the same step; it throws if the world size has
    // changed. `timeout` limits each wait for another rank (300 s). A broken round ends the call.
    [[nodiscard]] std::optional<Checkpoint> load(Store::Timeout timeout = Store::kDefault);

    // Rank 0 writes a file, and returns when it is durable. Other ranks do not wait, and need not call.
    // `step` is any measure of progress that does not decrease, such as Sampler::position().
    DDLAUNCH_VECTORS void save(std::uint64_t step, const std::vector<std::string_view>& parts);
    template <class... Parts>
    void save(std::uint64_t step, const Parts&... parts) {
        save(step, detail::bytes_to_save(parts...));
    }

    // For state of which each rank has its own part. All ranks call it for the same step, and each writes a file. It
    // returns when all are durable and the checkpoint counts; if one rank fails, it throws on all. It waits for the
    // other ranks as long as the last load did, and after a timeout needs another load.
    DDLAUNCH_VECTORS void save_shard(std::uint64_t step, const std::vector<std::string_view>& parts);
    template <class... Parts>
    void save_shard(std::uint64_t step, const Parts&... parts) {
        save_shard(step, detail::bytes_to_save(parts...));
    }

    // In place of load(), for any world size. Returns the number of shards in the newest complete checkpoint: 0 if
    // there is none, and 1 if it is not sharded.
    [[nodiscard]] int load_shards(Store::Timeout timeout = Store::kDefault);
    // What rank `index` had saved, from this node's view of the directory. Call it before the next save or keep.
    [[nodiscard]] Checkpoint read_shard(int index) const;

    // Local rank 0 of each node hands a copy to its agent, in place of the last one. Other ranks do not wait, and
    // need not call. It warns and keeps nothing without an agent of ddlaunch, once load() would return shards, and
    // when memory is short. Snapshots (snapshots.hpp) use the same memory, and also hold shards.
    DDLAUNCH_VECTORS void keep(std::uint64_t step, const std::vector<std::string_view>& parts);
    template <class... Parts>
    void keep(std::uint64_t step, const Parts&... parts) {
        keep(step, detail::bytes_to_save(parts...));
    }

private:
    friend class detail::CheckpointsAccess;
    struct State;
    std::shared_ptr<State> state_;
};

}  // namespace ddlaunch
