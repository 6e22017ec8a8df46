// Data-parallel training with a sharded optimiser, which goes on from memory when nodes leave or arrive. Each rank has
// all weights and a slice of their momentum, in device memory.
//
//   ddlaunch --nnodes=1:4 --rdzv-backend=c10d --rdzv-endpoint=HOST --max-restarts=10 ./nccl_training
//       [steps] [milliseconds per step]
//
// The gradients are whole numbers, so their sums, and the checksums, do not depend on the number of ranks.
// The arithmetic is on the host, the sums are NCCL's; runtime calls only.
#include <cinttypes>
#include <cstdio>
#include <ddlaunch/training.hpp>
#include <string>
#include <thread>
#include <vector>

#include "device_buffer.hpp"

namespace {

constexpr std::size_t kWeights = 50'021;
constexpr std::uint64_t kSamples = 100;
constexpr std::uint64_t kBatchSize = 12;  // of all ranks together

using Numbers = std::vector<float>;

// The sign of each weight's distance from the sample's value, summed over the samples.
Numbers gradient_of(const Numbers& weights, const std::vector<std::uint64_t>& samples) {
    Numbers gradient(kWeights);
    for (const std::uint64_t sample : samples) {
        for (std::size_t i = 0; i < kWeights; ++i) {
            gradient[i] += weights[i] > static_cast<float>((sample + 1) * i % 101) - 50 ? 1.0F : -1.0F;
        }
    }
    return gradient;
}

std::size_t checksum(const Numbers& numbers) {
    return std::hash<std::string_view>()(
        {reinterpret_cast<const char*>(numbers.data()), numbers.size() * sizeof(float)});
}

class Model {
public:
    explicit Model(ddlaunch::Round& round) : comm_(ddlaunch::nccl::make_communicator(round)) {
        weights_.fill_from(Numbers(kWeights));
        momentum_.fill_from(Numbers(count_));
    }

    [[nodiscard]] std::vector<ddlaunch::NamedState> state() {
        return {ddlaunch::replicated("weights", ddlaunch::View(weights_.data(), {kWeights})),
                ddlaunch::shard("momentum", ddlaunch::View(momentum_.data(), {count_}), {kWeights}, {first_})};
    }

    [[nodiscard]] Numbers weights() const {
        return weights_.read(kWeights);
    }

    [[nodiscard]] Numbers gather_momentum() {
        Numbers all = momentum_.read(count_);
        all.insert(all.begin(), first_, 0.0F);
        all.resize(kWeights);
        return sum_over_ranks(all);
    }

    void update(const Numbers& gradient) {
        Numbers slice = momentum_.read(count_);
        for (std::size_t i = 0; i < count_; ++i) {
            slice[i] = 0.875F * slice[i] + gradient[first_ + i];
        }
        momentum_.fill_from(slice);
        const Numbers momentum = gather_momentum();
        Numbers updated = weights();
        for (std::size_t i = 0; i < kWeights; ++i) {
            updated[i] -= 0.01F * momentum[i];
        }
        weights_.fill_from(updated);
    }

    [[nodiscard]] Numbers sum_over_ranks(const Numbers& numbers) {
        sum_.fill_from(numbers);
        comm_.call("all-reduce", [this](ncclComm_t handle) {
            return ncclAllReduce(sum_.data(), sum_.data(), kWeights, ncclFloat, ncclSum, handle, stream_.get());
        });
        comm_.wait(stream_.get(), std::chrono::seconds(60));
        return sum_.read(kWeights);
    }

private:
    [[nodiscard]] std::size_t first_of(int rank) const {
        return kWeights * static_cast<std::size_t>(rank) / static_cast<std::size_t>(comm_.size());
    }

    ddlaunch::nccl::Communicator comm_;  // first, because it selects the device
    const std::size_t first_ = first_of(comm_.rank());
    const std::size_t count_ = first_of(comm_.rank() + 1) - first_;
    DeviceBuffer weights_{kWeights};
    DeviceBuffer momentum_{count_};
    DeviceBuffer sum_{kWeights};
    DeviceStream stream_;
};

void print_step(const ddlaunch::World& world, std::uint64_t step, Model& model,
                const std::vector<std::uint64_t>& batch) {
    std::string samples;
    for (const std::uint64_t sample : batch) {
        samples.append(" ").append(std::to_string(sample));
    }
    std::printf("generation %" PRIu64 ", rank %d of %d: step %" PRIu64 ", checksums %zx %zx, samples%s\n",
                world.generation, world.rank, world.world_size, step, checksum(model.weights()),
                checksum(model.gather_momentum()), samples.c_str());
}

// Called again, in the same process, whenever the ranks change.
void train(ddlaunch::Round& round, std::uint64_t steps, std::chrono::milliseconds pause) {
    Model model(round);
    ddlaunch::Sampler sampler(kSamples, kBatchSize);
    std::vector state = model.state();
    state.push_back(ddlaunch::replicated("sampler", sampler));
    ddlaunch::TrainingOptions options;
    options.overlap = true;

    ddlaunch::Training training(round, "snapshots", state, options);
    for (; training.step() < steps; training.step_done()) {
        const std::vector<std::uint64_t> batch = sampler.indices(round.world());
        training.observe("batch", batch);
        print_step(round.world(), training.step(), model, batch);
        std::this_thread::sleep_for(pause);  // stands for the work of a real step
        const Numbers gradient = model.sum_over_ranks(gradient_of(model.weights(), batch));
        training.wait_copied();  // up to here, the step has only read the state
        model.update(gradient);
        sampler.advance();
    }
    training.finish();
}

}  // namespace

// Exceptions are not caught, so that ddlaunch's report shows where they were thrown.
int main(int argc, char** argv) {
    std::setvbuf(stdout, nullptr, _IOLBF, 0);
    const std::uint64_t steps = argc > 1 ? std::stoull(argv[1]) : 1000;
    const std::chrono::milliseconds pause(argc > 2 ? std::stoi(argv[2]) : 10);
    ddlaunch::run_elastic([steps, pause](ddlaunch::Round& round) { train(round, steps, pause); });
}
