// ddlaunch::Sampler: deals out every sample once in each epoch, however often the number of ranks changes.
//
//   ddlaunch::Sampler sampler(samples, 256);
//   for (sampler.seek(saved_position); sampler.epoch() < epochs; sampler.advance()) {
//       train(sampler.indices(world));
//   }
//
// The order depends only on the number of samples, the seed and the epoch: not on the ranks, the platform or the
// release. Its whole state is position(). It is a plain value, and never talks to other ranks.
#pragma once

#include <ddlaunch/state.h>

#include <cstdint>
#include <stdexcept>
#include <vector>

#include <ddlaunch/worker.hpp>

namespace ddlaunch {

namespace detail {
template <class Value, class Condition>
struct StateAdapter;
}

class Sampler {
public:
    // `batch_size` counts the samples of all ranks in one step.
    Sampler(std::uint64_t samples, std::uint64_t batch_size, std::uint64_t seed = 0)
        : state_{samples, batch_size, seed, 0} {
        if (samples == 0 || batch_size == 0) {
            throw std::invalid_argument("sampler: the number of samples and the batch size must be at least 1");
        }
    }

    // This rank's share of the current batch. Shares differ by one sample at most, and can be empty.
    [[nodiscard]] std::vector<std::uint64_t> indices(int rank, int world_size) const {
        if (rank < 0 || rank >= world_size) {
            throw std::invalid_argument("sampler: the rank must be at least 0 and below the world size");
        }
        std::vector<std::uint64_t> share(ddl_sampler_indices(&state_, rank, world_size, nullptr, 0));
        ddl_sampler_indices(&state_, rank, world_size, share.data(), share.size());
        return share;
    }
    [[nodiscard]] std::vector<std::uint64_t> indices(const World& world) const {
        return indices(world.rank, world.world_size);
    }

    // Of the current batch, on all ranks together. The last batch of an epoch can be smaller than the others.
    [[nodiscard]] std::uint64_t batch_size() const noexcept {
        return ddl_sampler_batch_size(&state_);
    }

    // Moves to the next batch. True if that has ended an epoch.
    bool advance() noexcept {
        state_.position += batch_size();
        return state_.position % state_.samples == 0;
    }

    [[nodiscard]] std::uint64_t epoch() const noexcept {  // from 0
        return state_.position / state_.samples;
    }
    [[nodiscard]] std::uint64_t position() const noexcept {  // the samples done, in all epochs
        return state_.position;
    }
    void seek(std::uint64_t position) noexcept {
        state_.position = position;
    }

private:
    friend struct detail::StateAdapter<Sampler, void>;
    ddl_sampler state_;
};

}  // namespace ddlaunch
