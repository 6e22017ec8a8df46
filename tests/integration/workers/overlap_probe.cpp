// overlap_probe host|device|pool COMMAND...: resumes, checks every byte, and then carries out the commands.
//
// The state is the step and 24 MiB that follow from it. A command with "RANK:" in front is for that rank alone.
#include <sys/mman.h>
#include <unistd.h>

#ifdef PROBE_HAS_CUDA
#include <cuda_runtime_api.h>
#endif

#include <cstdio>
#include <cstring>
#include <ddlaunch/snapshots.hpp>
#include <functional>
#include <map>
#include <numeric>
#include <stdexcept>

namespace {

constexpr std::size_t kBytes = std::size_t{24} << 20U;

void require(bool holds, const char* what) {
    if (!holds) {
        throw std::logic_error(what);
    }
}

std::vector<std::uint64_t> state_at(std::uint64_t step) {
    std::vector<std::uint64_t> words(kBytes / sizeof step);
    std::iota(words.begin(), words.end(), step << 32U);
    return words;
}

#ifdef PROBE_HAS_CUDA
// Another device is current afterwards, if there is one.
void* allocate(const std::string& kind, int rank) {
    int devices = 0;
    require(cudaGetDeviceCount(&devices) == cudaSuccess, "no device");
    cudaSetDevice(rank % devices);
    void* memory = nullptr;
    const cudaError_t result = kind == "pool" ? cudaMallocAsync(&memory, kBytes, nullptr) : cudaMalloc(&memory, kBytes);
    require(result == cudaSuccess && cudaDeviceSynchronize() == cudaSuccess, "no device memory");
    cudaSetDevice((rank + 1) % devices);
    return memory;
}

// The copy may still be on its way afterwards.
void store(void* memory, const void* bytes) {
    int current = 0;
    cudaGetDevice(&current);
    cudaPointerAttributes attributes{};
    cudaPointerGetAttributes(&attributes, memory);
    cudaSetDevice(attributes.device);
    require(cudaMemcpyAsync(memory, bytes, kBytes, cudaMemcpyHostToDevice) == cudaSuccess, "no copy to the device");
    cudaSetDevice(current);
}
#else
void* allocate(const std::string& /*kind*/, int /*rank*/) {
    return ::mmap(nullptr, kBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
}

void store(void* memory, const void* bytes) {
    std::memcpy(memory, bytes, kBytes);
}
#endif

void say(const ddlaunch::World& world, const std::string& line) {
    std::printf("%d %s\n", world.rank, line.c_str());
    std::fflush(stdout);
}

std::uint64_t resume(const ddlaunch::World& world, ddlaunch::Snapshots& snapshots) {
    std::uint64_t step = 0;
    if (const auto newest = snapshots.resume()) {
        std::vector<std::uint64_t> words(kBytes / sizeof step);
        newest->copy_to(step, words);
        require(step == newest->step() && words == state_at(step), "the snapshot is wrong");
    }
    snapshots.mark_loaded();
    say(world, "resumed " + std::to_string(step));
    return step;
}

// Waits for the file "go1" the first time, then for "go2", and so on.
void pause_for_test(const ddlaunch::World& world) {
    static int count = 0;
    const std::string file = "go" + std::to_string(++count);
    say(world, "awaits " + file + " as " + std::to_string(::getpid()));
    while (::access(file.c_str(), F_OK) != 0) {
        ::usleep(2000);
    }
}

[[noreturn]] void train(const ddlaunch::World& world, ddlaunch::Snapshots& snapshots, ddlaunch::Buffer state,
                        std::uint64_t step) {
    ddlaunch::Store others = world.connect_store();
    for (;; ++step) {
        store(state.data(), state_at(step).data());
        say(world, "reached " + std::to_string(step));
        if (snapshots.due(step)) {
            snapshots.take_replicated_async(step, step, state);
        }
        others.barrier(std::to_string(step), world.rank, world.world_size);
        snapshots.wait_copied();
    }
}

void run(const ddlaunch::World& world, const std::string& kind, const std::vector<std::string>& commands) {
    const ddlaunch::Buffer state(allocate(kind, world.local_rank), kBytes);
    ddlaunch::SnapshotOptions options;
    options.identity = "overlap";  // each launch has other commands as its arguments
    ddlaunch::Snapshots snapshots(world, "snapshots", options);
    std::uint64_t step = resume(world, snapshots);
    std::map<std::string, std::function<void()>> actions;
    actions["next"] = [&] {
        store(state.data(), state_at(++step).data());
    };
    actions["free"] = [&] {
        ::mprotect(state.data(), kBytes, PROT_NONE);
    };
    actions["at-once"] = [&] {
        snapshots.take(step, step, state);
    };
    actions["replicated-at-once"] = [&] {
        snapshots.take_replicated(step, step, state);
    };
    actions["own"] = [&] {
        snapshots.take_async(step, step, state);
    };
    actions["replicated"] = [&] {
        snapshots.take_replicated_async(step, step, state);
    };
    actions["copied"] = [&] {
        snapshots.wait_copied();
    };
    actions["later-due"] = [&] {
        static_cast<void>(snapshots.due(step + 1));
    };
    actions["abandon"] = [&] {
        snapshots.abandon("not now");
    };
    actions["wait"] = [&] {
        say(world, snapshots.wait() ? "counts" : "fails");
    };
    actions["train"] = [&] {
        train(world, snapshots, state, step);
    };
    actions["pause"] = [&] {
        pause_for_test(world);
    };
    actions["throw"] = [] {
        throw std::runtime_error("thrown");
    };
    for (const std::string& command : commands) {
        const std::size_t colon = command.find(':');
        if (colon == std::string::npos) {
            actions.at(command)();
        } else if (std::stoi(command) == world.rank) {
            actions.at(command.substr(colon + 1))();
        }
    }
}

}  // namespace

int main(int argc, char** argv) {
    const auto world = ddlaunch::World::from_environment();
    try {
        run(world, argv[1], {argv + 2, argv + argc});
    } catch (const std::runtime_error& error) {
        say(world, error.what());
    }
}
