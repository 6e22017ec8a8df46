// Data-parallel training over NCCL that outlives its peers: when a rank dies, the others abort their communicator, keep
// their processes and their weights, and go on with a fresh process in its place.
//
//   ddlaunch --standalone --nproc_per_node=4 --max_restarts=10 ./nccl_elastic [steps] [milliseconds per step]
//   kill -9 <one of the pids that it prints>
//
// The arithmetic is on the host, the sums are NCCL's; runtime calls only.
#include <unistd.h>

#include <cmath>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <ddlaunch/elastic.hpp>
#include <exception>
#include <thread>
#include <vector>

#include "device_buffer.hpp"

namespace {

using ddlaunch::nccl::Communicator;
using Numbers = std::vector<float>;

constexpr int kWeights = 8;
constexpr int kSamples = 64;
constexpr float kRate = 0.1F;
constexpr std::chrono::milliseconds kPatience = std::chrono::seconds(60);

// What a process that stays has learned. Its steps are a number like the weights, so that one broadcast brings all.
struct Model {
    Numbers weights = Numbers(kWeights + 1, 0);

    [[nodiscard]] int steps() const {
        return static_cast<int>(weights.back());
    }
};

float input(int sample, int weight) {
    return std::sin(static_cast<float>(sample * kWeights + weight * 7));
}

// The gradient over this rank's samples, and in the end their loss.
Numbers gradient(const Model& model, const ddlaunch::World& world) {
    Numbers sums(kWeights + 1, 0);
    for (int sample = world.rank; sample < kSamples; sample += world.world_size) {
        float error = 0;
        for (int weight = 0; weight < kWeights; ++weight) {
            const float target = static_cast<float>(weight % 5 - 2);
            error += input(sample, weight) * (model.weights[static_cast<std::size_t>(weight)] - target);
        }
        for (int weight = 0; weight < kWeights; ++weight) {
            sums[static_cast<std::size_t>(weight)] += error * input(sample, weight) / kSamples;
        }
        sums.back() += error * error / kSamples;
    }
    return sums;
}

// One round's communicator with what its collectives need.
class Peers {
public:
    explicit Peers(ddlaunch::Round& round) : comm_(connect(round)), buffer_(kWeights + 1) {
    }

    void take_from(int source, Numbers& numbers) {
        over("broadcast", numbers, [&](ncclComm_t handle) {
            return ncclBroadcast(buffer_.data(), buffer_.data(), numbers.size(), ncclFloat, source, handle,
                                 stream_.get());
        });
    }
    void sum(Numbers& numbers) {
        over("all-reduce", numbers, [&](ncclComm_t handle) {
            return ncclAllReduce(buffer_.data(), buffer_.data(), numbers.size(), ncclFloat, ncclSum, handle,
                                 stream_.get());
        });
    }
    void close() {
        comm_.close();
    }

private:
    static Communicator connect(ddlaunch::Round& round) {
        ddlaunch::nccl::Options options;
        options.timeout = kPatience;
        options.share_devices = std::getenv("NCCL_MULTI_RANK_GPU_ENABLE") != nullptr;
        return ddlaunch::nccl::make_communicator(round, options);
    }

    template <class Collective>
    void over(const char* what, Numbers& numbers, Collective collective) {
        buffer_.fill_from(numbers);
        comm_.call(what, collective);
        comm_.wait(stream_.get(), kPatience);
        numbers = buffer_.read(numbers.size());
    }

    Communicator comm_;
    DeviceBuffer buffer_;
    DeviceStream stream_;
};

void train(ddlaunch::Round& round, Model& model, int last, std::chrono::milliseconds pause) {
    const ddlaunch::World& world = round.world();
    Peers peers(round);
    if (world.state_source >= 0) {
        peers.take_from(world.state_source, model.weights);
    }
    std::printf("rank %d of %d, pid %d: at step %d, generation %llu, state of rank %d\n", world.rank, world.world_size,
                static_cast<int>(::getpid()), model.steps(), static_cast<unsigned long long>(world.generation),
                world.state_source);
    std::fflush(stdout);
    float loss = 0;
    while (model.steps() < last) {
        std::this_thread::sleep_for(pause);  // stands for the work of a real step
        Numbers sums = gradient(model, world);
        peers.sum(sums);
        // Only now, so that a process that stays holds a whole step, whenever its peers died.
        for (int weight = 0; weight < kWeights; ++weight) {
            model.weights[static_cast<std::size_t>(weight)] -= kRate * sums[static_cast<std::size_t>(weight)];
        }
        model.weights.back() += 1;
        loss = sums.back();
    }
    round.store().barrier("end", world.rank, world.world_size);
    peers.close();
    std::printf("rank %d of %d, pid %d: done, loss %.6f after %d steps\n", world.rank, world.world_size,
                static_cast<int>(::getpid()), static_cast<double>(loss), model.steps());
}

}  // namespace

int main(int argc, char** argv) {
    const int last = argc > 1 ? std::atoi(argv[1]) : 200;
    const std::chrono::milliseconds pause(argc > 2 ? std::atoi(argv[2]) : 0);
    std::signal(SIGPIPE, SIG_IGN);
    try {
        Model model;
        ddlaunch::run_elastic([&](ddlaunch::Round& round) { train(round, model, last, pause); });
        return EXIT_SUCCESS;
    } catch (const std::exception& error) {
        std::fprintf(stderr, "nccl_elastic: %s\n", error.what());
        return EXIT_FAILURE;
    }
}
