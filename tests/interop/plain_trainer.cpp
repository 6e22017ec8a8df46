// A C++ training on NCCL as people write it: it has no signal handler, and prints with printf without ever flushing.
//
//   plain_trainer STEPS MILLISECONDS_PER_STEP
//
// Each line also goes to the file "printed" at once, so that a test knows what the log should hold. While the file
// "slow" exists, a step takes the given time. Otherwise it takes no pause.
#include <fcntl.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <ddlaunch/snapshots.hpp>
#include <string>
#include <thread>

#include "../../examples/device_buffer.hpp"

namespace {

void print(const std::string& line) {
    static const int record = ::open("printed", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    std::printf("%s\n", line.c_str());
    ::dprintf(record, "%s\n", line.c_str());
}

void train(std::uint64_t steps, std::chrono::milliseconds pause) {
    constexpr std::size_t kWeights = 1024;
    const ddlaunch::World world = ddlaunch::World::from_environment();
    ddlaunch::nccl::Communicator comm = ddlaunch::nccl::make_communicator(world);
    DeviceBuffer weights(kWeights);
    DeviceBuffer sum(1);
    const DeviceStream stream;
    weights.fill_from(std::vector<float>(kWeights, static_cast<float>(world.rank)));
    const ddlaunch::Buffer state{weights.data(), kWeights * sizeof(float)};

    ddlaunch::SnapshotOptions options;
    options.stall_budget = 1e-6;  // as rare as with a large model
    ddlaunch::Snapshots snapshots(world, "snapshots", options);
    std::uint64_t step = 0;
    if (const auto newest = snapshots.resume()) {
        newest->copy_to(state);
        step = newest->step();
    }
    const std::string rank = "rank " + std::to_string(world.rank);
    print(rank + " begins at " + std::to_string(step));
    for (; step < steps; ++step) {
        if (snapshots.due(step)) {
            snapshots.take(step, state);
        }
        std::this_thread::sleep_for(::access("slow", F_OK) == 0 ? pause : std::chrono::milliseconds());
        std::vector<float> values = weights.read(kWeights);
        sum.fill_from({values[step % kWeights]});
        comm.call("all-reduce", [&](ncclComm_t handle) {
            return ncclAllReduce(sum.data(), sum.data(), 1, ncclFloat, ncclSum, handle, stream.get());
        });
        comm.wait(stream.get(), std::chrono::minutes(1));
        const float mean = sum.read(1)[0] / static_cast<float>(world.world_size);
        for (float& value : values) {
            value += static_cast<float>(step % 7) - mean / 3;
        }
        weights.fill_from(values);
        const std::string_view bytes(reinterpret_cast<const char*>(values.data()), kWeights * sizeof(float));
        print(rank + " step " + std::to_string(step) + " bits " + std::to_string(std::hash<std::string_view>()(bytes)));
    }
    snapshots.finish();
}

}  // namespace

int main(int /*argc*/, char** argv) {
    train(std::stoull(argv[1]), std::chrono::milliseconds(std::stoi(argv[2])));
}
