// ddlaunch::Sampler divides a data set among the ranks, so that every sample is used exactly once in each epoch,
// however often the number of ranks changes.
//
//   ddlaunch::Sampler sampler(samples, 256);
//   for (sampler.seek(saved_position); sampler.epoch() < epochs; sampler.advance()) {
//       train(sampler.indices(world));
//   }
//
// The order of the samples depends only on their number, the seed and the epoch: not on the ranks, the platform or the
// release. position() is all the state that needs saving. A Sampler is a plain value, and never talks to other ranks.
#pragma once

#include <ddlaunch/state.h>

#include <cstdint>
#include <memory>
#include <optional>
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

    // Returns the sample indices of `rank`'s share of the current batch. The ranks' shares differ in size by at most
    // one sample, and can be empty.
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

    // Returns the size of the current batch, summed over all ranks. The last batch of an epoch can be smaller than the
    // others.
    [[nodiscard]] std::uint64_t batch_size() const noexcept {
        return ddl_sampler_batch_size(&state_);
    }

    // Moves to the next batch. Returns true if the batch just finished was the last of its epoch.
    bool advance() noexcept {
        state_.position += batch_size();
        return state_.position % state_.samples == 0;
    }

    [[nodiscard]] std::uint64_t epoch() const noexcept {  // the first epoch is 0
        return state_.position / state_.samples;
    }
    [[nodiscard]] std::uint64_t position() const noexcept {  // the number of samples consumed so far, over all epochs
        return state_.position;
    }
    void seek(std::uint64_t position) noexcept {
        state_.position = position;
    }

private:
    friend struct detail::StateAdapter<Sampler, void>;
    ddl_sampler state_;
};

// Adapts a Sampler to libtorch's data loader. Pass it to the Training as replicated() state. All copies of a
// LoaderSampler share one position. Fetching batches does not move that position, so the loader's workers may read
// ahead; the program moves it with advance().
//
//   ddlaunch::LoaderSampler sampler({samples, 256}, world);
//   auto loader = torch::data::make_data_loader(dataset, sampler, torch::data::DataLoaderOptions().workers(2));
//
// Do not change the loader's options batch_size, drop_last and enforce_ordering. libtorch does not accept an empty
// batch, so if a batch has fewer samples than there are ranks, the surplus ranks repeat some of its samples.
class LoaderSampler {
public:
    using BatchRequestType = std::vector<std::size_t>;

    LoaderSampler(const Sampler& sampler, const World& world)
        : progress_(std::make_shared<Progress>(Progress{sampler})), rank_(world.rank), world_size_(world.world_size) {
    }

    [[nodiscard]] std::uint64_t epoch() const noexcept {  // the first epoch is 0
        return progress_->sampler.epoch();
    }
    // Marks the current batch as done. Call it after each batch, before Training::step_done().
    void advance() noexcept {
        progress_->advance();
    }
    // Moves to the next epoch. Call it after all of an epoch's work. After a resume from the epoch's last step, the
    // loop over the loader yields no batch, so the program repeats the work after that loop, such as a scheduler's
    // step.
    void next_epoch() noexcept {
        while (!progress_->sampler.advance()) {
        }
        progress_->is_epoch_done = false;
    }

    // libtorch's data loader calls reset() at the start of each pass, and next() for each batch.
    void reset() {
        if (ahead_ && ahead_->sampler.epoch() == epoch() && progress_->is_epoch_done) {
            throw std::invalid_argument("sampler: call next_epoch() before the loader's next pass");
        }
        ahead_ = *progress_;
    }
    [[nodiscard]] std::optional<BatchRequestType> next(std::size_t batch_size_of_loader) {
        if (batch_size_of_loader != 1) {
            throw std::invalid_argument("sampler: give the batch size only to the LoaderSampler, not to the loader");
        }
        if (!ahead_ || ahead_->is_epoch_done) {
            return std::nullopt;
        }
        const auto rank = static_cast<int>(static_cast<std::uint64_t>(rank_) % ahead_->sampler.batch_size());
        const std::vector<std::uint64_t> share = ahead_->sampler.indices(rank, world_size_);
        ahead_->advance();
        return BatchRequestType(share.begin(), share.end());
    }

private:
    struct Progress {
        Sampler sampler;  // stays at an epoch's last batch until next_epoch() is called
        bool is_epoch_done = false;

        void advance() noexcept {
            Sampler moved = sampler;
            is_epoch_done = moved.advance();
            sampler = is_epoch_done ? sampler : moved;
        }
    };

    friend struct detail::StateAdapter<LoaderSampler, void>;
    std::shared_ptr<Progress> progress_;  // the position up to which the program has trained
    std::optional<Progress> ahead_;       // the position up to which the loader has fetched batches
    int rank_;
    int world_size_;
};

}  // namespace ddlaunch
