// The worker of resharding.py: `resharding_worker MIB TENSORS` shards that much state by rows over all ranks.
//
// It appends to the file "notes" how long its Training took to load, and whether the values were right.
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <numeric>
#include <thread>

#include <ddlaunch/collectives.hpp>
#include <ddlaunch/training.hpp>

int main(int argc, char** argv) {
    if (argc != 3) {
        return 2;
    }
    const ddlaunch::World world = ddlaunch::World::from_environment();
    const std::uint64_t count = std::stoull(argv[2]);
    const std::uint64_t rows = (std::stoull(argv[1]) << 20U) / count / sizeof(std::uint64_t);
    const auto first_row_of = [&](int rank) {
        return rows * static_cast<std::uint64_t>(rank) / static_cast<std::uint64_t>(world.world_size);
    };
    const std::uint64_t first = first_row_of(world.rank);
    std::vector<std::uint64_t> expected(first_row_of(world.rank + 1) - first);
    std::vector<std::vector<std::uint64_t>> tensors(count, expected);
    std::vector<ddlaunch::NamedState> state;
    for (std::uint64_t index = 0; index < count; ++index) {
        state.push_back(ddlaunch::shard("layer" + std::to_string(index), tensors[index], {rows}, {first}));
    }
    ddlaunch::TrainingOptions options;
    options.stall_budget = 0.5;

    ddlaunch::barrier();
    const auto began = std::chrono::steady_clock::now();
    ddlaunch::Training training(world, "snapshots", std::move(state), options);
    const std::chrono::duration<double, std::milli> taken = std::chrono::steady_clock::now() - began;
    ddlaunch::barrier();

    bool is_right = true;
    for (std::uint64_t index = 0; index < count; ++index) {
        std::iota(expected.begin(), expected.end(), index * rows + first);
        is_right = is_right && tensors[index] == expected;
        tensors[index] = expected;
    }
    std::ofstream("notes", std::ios::app)
        << R"({"event": "loaded", "generation": )" << world.generation << R"(, "rank": )" << world.rank
        << R"(, "pid": )" << ::getpid() << R"(, "step": )" << training.step() << R"(, "ms": )" << taken.count()
        << R"(, "is_right": )" << is_right << "}\n";
    for (;; training.step_done()) {
        std::this_thread::sleep_for(std::chrono::milliseconds(20));
        ddlaunch::barrier();
    }
}
