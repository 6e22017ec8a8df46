// Fits y = 3x + 2 with NCCL, and goes on from a snapshot after a fault.
#include <cuda_runtime_api.h>

#include <array>
#include <cstdio>
#include <ddlaunch/nccl.hpp>
#include <ddlaunch/training.hpp>
#include <random>
#include <thread>

using ddlaunch::nccl::check_cuda;
using Pair = std::array<float, 2>;

Pair from_gpu(const float* on_gpu) {
    Pair values{};
    check_cuda(cudaMemcpy(values.data(), on_gpu, sizeof values, cudaMemcpyDeviceToHost), "copy");
    return values;
}

void to_gpu(float* on_gpu, Pair values) {
    check_cuda(cudaMemcpy(on_gpu, values.data(), sizeof values, cudaMemcpyHostToDevice), "copy");
}

// These two functions stand for your kernels.
void backward(const float* weights, float* gradient, float x) {
    const auto [slope, offset] = from_gpu(weights);
    const float error = slope * x + offset - (3 * x + 2);
    to_gpu(gradient, {error * x, error});
    std::this_thread::sleep_for(std::chrono::milliseconds(50));  // time for you to kill a worker
}

void update(float* weights, const float* gradient, float rate) {
    const Pair old = from_gpu(weights);
    const Pair sum = from_gpu(gradient);
    to_gpu(weights, {old[0] - rate * sum[0], old[1] - rate * sum[1]});
}

int main() {
    const auto world = ddlaunch::World::from_environment();
    auto comm = ddlaunch::nccl::make_communicator(world);  // also selects this rank's GPU

    float* weights = nullptr;
    check_cuda(cudaMalloc(reinterpret_cast<void**>(&weights), 2 * sizeof(Pair)), "cudaMalloc");
    float* const gradient = weights + 2;
    to_gpu(weights, {0, 0});
    std::mt19937 engine(static_cast<unsigned>(world.rank));

    const std::vector state{ddlaunch::replicated("weights", ddlaunch::View(weights, {2})),
                            ddlaunch::own("random", engine)};
    ddlaunch::Training training(world, "snapshots", state);  // loads the newest snapshot
    for (; training.step() < 200; training.step_done()) {
        const float batch = std::uniform_real_distribution<float>(-1, 1)(engine);
        training.observe("batch", batch);
        backward(weights, gradient, batch);
        comm.call("all-reduce", [&](ncclComm_t handle) {
            return ncclAllReduce(gradient, gradient, 2, ncclFloat, ncclSum, handle, nullptr);
        });
        comm.wait(nullptr, std::chrono::seconds(60));  // waits for the default stream
        update(weights, gradient, 0.1F / static_cast<float>(world.world_size));
        if (world.rank == 0 && (training.step() + 1) % 50 == 0) {
            const auto [slope, offset] = from_gpu(weights);
            std::printf("step %lu: y = %.6f x + %.6f\n", training.step() + 1, slope, offset);
            std::fflush(stdout);
        }
    }
    training.finish();
}
