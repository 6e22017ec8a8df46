// The module ddlaunch-training.so, a small sample training in C++ with which ddlaunch tests snapshots and restarts. Its
// interface is in commands/training_test/training_abi.hpp.
//
// It uses only the library's public interface, and keeps its tensors on a GPU if there is a CUDA driver with a device.
#include <dlfcn.h>

#include <ddlaunch/collectives.hpp>
#include <ddlaunch/training.hpp>

#include <algorithm>
#include <cinttypes>
#include <cstdio>
#include <cstring>
#include <random>
#include <span>
#include <stdexcept>
#include <thread>

#include "commands/training_test/training_abi.hpp"

namespace ddl::commands::training_test {
namespace {

constexpr std::size_t kRowBytes = 4096;
// Each step pretends to compute for this long, so that the copying of a snapshot has something to overlap with.
constexpr std::chrono::milliseconds kComputingTime(50);

// Allocates and copies memory on this worker's GPU, or on the host if there is no GPU. GPU memory is never freed. Calls
// throw if the CUDA driver fails.
class TensorMemory {
public:
    explicit TensorMemory(int local_rank) : driver_(::dlopen("libcuda.so.1", RTLD_LAZY)) {
        constexpr int kStubLibrary = 34;  // kStubLibrary and kNoDevice are error codes from cuda.h
        constexpr int kNoDevice = 100;
        const int error = driver_ != nullptr ? try_call("cuInit", 0U) : kNoDevice;
        if (error == kStubLibrary || error == kNoDevice) {
            driver_ = nullptr;
            return;
        }
        check("cuInit", error);
        int count = 0;
        int device = 0;
        void* context = nullptr;
        call("cuDeviceGetCount", &count);
        call("cuDeviceGet", &device, local_rank % std::max(count, 1));
        call("cuDevicePrimaryCtxRetain", &context, device);
        call("cuCtxSetCurrent", context);
    }

    [[nodiscard]] bool is_on_gpu() const {
        return driver_ != nullptr;
    }

    std::span<char> allocate(std::size_t bytes) {
        if (!is_on_gpu()) {
            return on_host_.emplace_back(bytes);
        }
        char* start = nullptr;  // CUdeviceptr has a pointer's size
        call("cuMemAlloc_v2", &start, bytes);
        return {start, bytes};
    }

    void write(std::span<char> to, const void* from) const {
        copy("cuMemcpyHtoD_v2", to.data(), from, to.size());
    }
    void read(void* to, std::span<const char> from) const {
        copy("cuMemcpyDtoH_v2", to, from.data(), from.size());
    }

private:
    template <class... Arguments>
    int try_call(const char* name, Arguments... arguments) const {
        const auto function = reinterpret_cast<int (*)(Arguments...)>(::dlsym(driver_, name));
        if (function == nullptr) {
            throw std::runtime_error(std::string("the CUDA driver has no ") + name);
        }
        return function(arguments...);
    }
    template <class... Arguments>
    void call(const char* name, Arguments... arguments) const {
        check(name, try_call(name, arguments...));
    }
    static void check(const char* name, int error) {
        if (error != 0) {
            throw std::runtime_error(name + (" failed with CUDA error " + std::to_string(error)));
        }
    }

    void copy(const char* drivers_call, void* to, const void* from, std::size_t bytes) const {
        if (is_on_gpu()) {
            call(drivers_call, to, from, bytes);
        } else {
            std::memcpy(to, from, bytes);
        }
    }

    void* driver_;
    std::vector<std::vector<char>> on_host_;
};

// A stand-in for a model. All ranks have the same tensors, as under data parallelism, so they divide the copying of a
// snapshot among themselves.
class SmallModel {
public:
    explicit SmallModel(int local_rank) : memory_(local_rank) {
        for (std::size_t index = 0; index < 256; ++index) {
            tensors_.push_back(memory_.allocate(kRowBytes << (index % 8)));
        }
        for (int large = 0; large < 2; ++large) {
            tensors_.push_back(memory_.allocate(std::size_t{20} << 20U));
        }
    }

    void describe() const {
        std::printf("model %zu replicated tensors, 72 MiB\n%s", tensors_.size(),
                    memory_.is_on_gpu() ? "has gpu\n" : "");
        std::fflush(stdout);
    }

    std::vector<ddlaunch::NamedState> state() {
        std::vector state{ddlaunch::own("random", random_)};
        for (const std::span<char> tensor : tensors_) {
            const ddlaunch::View view(tensor.data(), {tensor.size()}, "U8");
            state.push_back(ddlaunch::replicated("tensor" + std::to_string(state.size()), view));
        }
        return state;
    }

    // The first step overwrites all tensors, and later ones a row of each.
    void update(std::uint64_t step) {
        for (const std::span<char> tensor : tensors_) {
            const std::span<char> part =
                step == 0 ? tensor : tensor.subspan(step * kRowBytes % tensor.size(), kRowBytes);
            std::vector<std::uint64_t> words(part.size() / sizeof(std::uint64_t));
            std::ranges::generate(words, std::ref(random_));
            memory_.write(part, words.data());
        }
    }

    std::size_t digest() {
        std::size_t digest = 0;
        for (const std::span<char> tensor : tensors_) {
            read_.resize(std::max(read_.size(), tensor.size()));
            memory_.read(read_.data(), tensor);
            digest = digest * 31 + std::hash<std::string_view>()({read_.data(), tensor.size()});
        }
        return digest;
    }

private:
    TensorMemory memory_;
    std::vector<std::span<char>> tensors_;
    std::mt19937_64 random_;
    std::string read_;
};

int train(const char* directory) try {
    const ddlaunch::World world = ddlaunch::World::from_environment();
    SmallModel model(world.local_rank);
    model.describe();
    ddlaunch::Training training(world, directory, model.state(), {.overlap = true});
    const auto report_state = [&world, &model](std::uint64_t step) {
        std::printf("state %d %d %" PRIu64 " %zu\n", world.restart_count, world.rank, step, model.digest());
        std::fflush(stdout);
    };
    report_state(training.step());
    const std::uint64_t end = world.restart_count > 0 ? training.step() + kRepeatedSteps : UINT64_MAX;
    for (; training.step() < end; training.step_done()) {
        ddlaunch::barrier();
        std::this_thread::sleep_for(kComputingTime);
        training.wait_copied();
        model.update(training.step());
        report_state(training.step() + 1);
    }
    training.finish();
    return 0;
} catch (const std::exception& error) {
    std::fprintf(stderr, "error: %s\n", error.what());
    return 1;
}

}  // namespace
}  // namespace ddl::commands::training_test

extern "C" __attribute__((visibility("default"))) const void* ddlaunch_training() {
    namespace test = ddl::commands::training_test;
    static constexpr test::TrainingTable kTable{test::kTrainingVersion, test::train};
    return &kTable;
}
