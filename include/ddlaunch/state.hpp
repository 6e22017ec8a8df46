// ddlaunch::Checkpoints saves a training's state in files, and finds the newest undamaged one again after a crash. It
// works under any launcher, and its files stay when the training has ended.
//
//   ddlaunch::Checkpoints checkpoints(round, "checkpoints");
//   if (const auto newest = checkpoints.load()) {
//       newest->copy_to(weights, momentum);
//       step = newest->step();
//   }
//   checkpoints.save(step, weights, momentum);
//
// The state must be the same on all ranks, except with save_shard(). Under ddlaunch, save() compares the ranks' bytes
// in its 1st, 2nd, 4th, 8th… call, and warns of a difference. save() and save_shard() refuse state that an aborted NCCL
// collective may have corrupted. An object serves one round and one thread at a time, and starts no thread.
// Calls throw CheckpointError, StoreError or RoundBroken, and std::invalid_argument when they are misused.
//
// The state must be in host memory; a pointer to GPU memory is refused. Copy such state to the host after
// nccl::Communicator::wait(), or use a Training, which takes device memory directly.
//
// A struct is saved byte for byte, so a pointer in it is invalid after a restart, and rank 0 warns of it. If the
// program ignores the pointer or sets it again, specialise kIsPlainData (named_state.hpp) to turn the warning off.
// Clear the pointer before save(), or the ranks' bytes differ.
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

class DDLAUNCH_API CheckpointError : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

// A checkpoint that Checkpoints::load() has found. The ranks of a node share its memory, which stays allocated while
// any copy of this object exists.
class DDLAUNCH_API Checkpoint {
public:
    [[nodiscard]] std::uint64_t step() const noexcept;
    // Returns the saved parts, concatenated without padding. The start is aligned to 64 bytes.
    [[nodiscard]] std::string_view bytes() const noexcept;

    // Restores `parts`, which must have the sizes that they were saved with. If their total size differs from the
    // checkpoint's, it throws and changes no part.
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
    // `directory` must belong to a single training. It need not exist or be shared between the nodes. The newest
    // `files` checkpoints are kept on disk.
    DDLAUNCH_STRINGS Checkpoints(Round& round, const std::string& directory, int files = 2);
    DDLAUNCH_STRINGS Checkpoints(const World& world, const std::string& directory, int files = 2);

    // Under ddlaunch, a load throws if the job has saved and none of its present nodes has a checkpoint. After this
    // call it warns and finds nothing instead. All ranks call it.
    void allow_starting_over() noexcept;

    // Returns the newest checkpoint of this training that any node has. All ranks call it before they save, and all get
    // the same checkpoint. A damaged file is skipped with a line on stderr; load() throws if only damaged files exist.
    // If the checkpoint came from save_shard(), each rank gets its own shard, and load() throws if the world size has
    // changed. `timeout` limits each wait for another rank (default 300 s). The call also throws if the round breaks.
    [[nodiscard]] std::optional<Checkpoint> load(Store::Timeout timeout = Store::kDefault);

    // Rank 0 writes a file, and returns when it is durable. Other ranks do not wait, and need not call.
    // `step` is any measure of progress that does not decrease, such as Sampler::position().
    DDLAUNCH_VECTORS void save(std::uint64_t step, const std::vector<std::string_view>& parts);
    template <class... Parts>
    void save(std::uint64_t step, const Parts&... parts) {
        save(step, detail::bytes_to_save(parts...));
    }

    // Saves state that differs between the ranks. All ranks call it for the same step, and each writes one file. It
    // returns when all files are durable and the checkpoint is complete. If one rank fails, it throws on all ranks. It
    // uses the timeout of the last load to wait for the other ranks. After a timeout, load again before the next call.
    DDLAUNCH_VECTORS void save_shard(std::uint64_t step, const std::vector<std::string_view>& parts);
    template <class... Parts>
    void save_shard(std::uint64_t step, const Parts&... parts) {
        save_shard(step, detail::bytes_to_save(parts...));
    }

    // Finds the newest complete checkpoint like load(), but works at any world size. Returns its number of shards,
    // which is 0 if there is no checkpoint, and 1 if it is not sharded. Read the shards with read_shard().
    [[nodiscard]] int load_shards(Store::Timeout timeout = Store::kDefault);
    // Returns the shard that rank `index` had saved, read from the directory as this node sees it. Call it before the
    // next save.
    [[nodiscard]] Checkpoint read_shard(int index) const;

private:
    struct State;
    std::shared_ptr<State> state_;
};

}  // namespace ddlaunch
