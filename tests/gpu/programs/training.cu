// A training with kernels of its own, NCCL and ddlaunch::Training. It writes the marks of scripts/marks.py.
//
//   --megabytes=N        the size of the state, which is half weights and half moments
//   --steps=N            the step at which it ends, with a digest of the weights
//   --passes=N           how often a step reads all weights, in place of a forward and a backward pass
//   --pause=N            the milliseconds that each step sleeps
//   --overlap            sets TrainingOptions::overlap
//   --copy-within-gpu    sets TrainingOptions::copy_within_gpu, if the installed ddlaunch has that option
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ddlaunch/nccl.hpp>
#include <ddlaunch/training.hpp>
#include <string>
#include <thread>
#include <vector>

namespace {

using ddlaunch::nccl::check_cuda;

constexpr unsigned kBlocks = 2048;
constexpr unsigned kThreads = 256;
constexpr std::size_t kStride = std::size_t{kBlocks} * kThreads;
constexpr std::size_t kGradients = 1 << 16;

// Returns the number behind the argument `name`, which is 1 for a name alone, and 0 if the argument is missing.
unsigned long argument(char** args, const std::string& name) {
    for (; *args != nullptr; ++args) {
        if (const std::string arg = *args; arg == name || arg.starts_with(name + "=")) {
            return arg == name ? 1 : std::stoul(arg.substr(name.size() + 1));
        }
    }
    return 0;
}

void mark(const char* what, const char* key = "step", unsigned long long value = 0) {
    const std::chrono::duration<double> now = std::chrono::system_clock::now().time_since_epoch();
    if (std::FILE* file = std::fopen("marks.jsonl", "a")) {
        std::fprintf(file, "{\"t\": %.6f, \"what\": \"%s\", \"pid\": %d, \"%s\": %llu}\n", now.count(), what, getpid(),
                     key, value);
        std::fclose(file);
    }
}

// This is a template, so that the program also compiles with a release that lacks the option.
template <class Options>
void copy_within_gpu(Options& options) {
    if constexpr (requires { options.copy_within_gpu; }) {
        options.copy_within_gpu = true;
        mark("copies_within_gpu");
    }
}

__device__ std::size_t first_index() {
    return std::size_t{blockIdx.x} * blockDim.x + threadIdx.x;
}

__global__ void fill(float* values, std::size_t count, std::size_t salt) {
    for (std::size_t i = first_index(); i < count; i += kStride) {
        values[i] = static_cast<float>((i * 2654435761U + salt * 40503U) % 1021) / 1021 - 0.5F;
    }
}

__global__ void read_all(const float4* weights, std::size_t count, float* sums) {
    float sum = 0;
#pragma unroll 4
    for (std::size_t i = first_index(); i < count; i += kStride) {
        const float4 four = weights[i];
        sum += four.x * four.y + four.z * four.w;
    }
    sums[first_index()] = sum;
}

__global__ void update(float* weights, float* moments, const float* gradients, std::size_t count) {
    for (std::size_t i = first_index(); i < count; i += kStride) {
        moments[i] = 0.9F * moments[i] + gradients[i % kGradients] + 0.01F * weights[i];
        weights[i] -= 0.01F * moments[i];
    }
}

__global__ void add_bits(const float* values, std::size_t count, unsigned long long* total) {
    unsigned long long own = 0;
    for (std::size_t i = first_index(); i < count; i += kStride) {
        own += __float_as_uint(values[i]) * (i + 1);
    }
    atomicAdd(total, own);
}

template <class Value>
Value* zeros(std::size_t count) {
    Value* values = nullptr;
    check_cuda(cudaMalloc(&values, count * sizeof(Value)), "cudaMalloc");
    check_cuda(cudaMemset(values, 0, count * sizeof(Value)), "cudaMemset");
    return values;
}

unsigned long long digest_of(const float* values, std::size_t count) {
    auto* const total = zeros<unsigned long long>(1);
    add_bits<<<kBlocks, kThreads>>>(values, count, total);
    unsigned long long digest = 0;
    check_cuda(cudaMemcpy(&digest, total, sizeof digest, cudaMemcpyDeviceToHost), "cudaMemcpy");
    return digest;
}

}  // namespace

int main(int, char** args) {
    mark("start");
    const std::size_t count = argument(args, "--megabytes") * 1'000'000 / (2 * sizeof(float));
    const auto world = ddlaunch::World::from_environment();
    check_cuda(cudaSetDevice(world.local_rank), "cudaSetDevice");
    mark("context");
    auto comm = ddlaunch::nccl::make_communicator(world);
    mark("group");

    float* const weights = zeros<float>(count);
    float* const moments = zeros<float>(count);
    float* const gradients = zeros<float>(kGradients);
    float* const sums = zeros<float>(kStride);
    fill<<<kBlocks, kThreads>>>(weights, count, 1);
    check_cuda(cudaDeviceSynchronize(), "fill");
    ddlaunch::TrainingOptions options;
    options.overlap = argument(args, "--overlap") != 0;
    if (argument(args, "--copy-within-gpu") != 0) {
        copy_within_gpu(options);
    }
    mark("built", "state_bytes", 2 * count * sizeof(float));

    const std::vector state{ddlaunch::replicated("weights", ddlaunch::View(weights, {count})),
                            ddlaunch::replicated("moments", ddlaunch::View(moments, {count}))};
    ddlaunch::Training training(world, "snapshots", state, options);
    check_cuda(cudaDeviceSynchronize(), "load");
    mark("loaded", "step", training.step());
    for (; training.step() < argument(args, "--steps"); training.step_done()) {
        for (unsigned long pass = argument(args, "--passes"); pass > 0; --pass) {
            read_all<<<kBlocks, kThreads>>>(reinterpret_cast<const float4*>(weights), count / 4, sums);
        }
        fill<<<kBlocks, kThreads>>>(gradients, kGradients, training.step() * 64 + world.rank);
        comm.call("all-reduce", [&](ncclComm_t handle) {
            return ncclAllReduce(gradients, gradients, kGradients, ncclFloat, ncclSum, handle, nullptr);
        });
        training.wait_copied();
        update<<<kBlocks, kThreads>>>(weights, moments, gradients, count);
        check_cuda(cudaGetLastError(), "update");
        comm.wait(nullptr, std::chrono::seconds(120));
        std::this_thread::sleep_for(std::chrono::milliseconds(argument(args, "--pause")));
        mark("step", "step", training.step() + 1);
    }
    training.finish();
    mark("end", "digest", digest_of(weights, count));
}
