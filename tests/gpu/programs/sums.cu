// sums [assert]: an ordinary NCCL program with the guide's two lines, which checks the sums of its all-reduces.
// With the argument, a kernel of the last rank fails an assertion.
#include <ddlaunch/nccl.h>

#include <cassert>
#include <cstdio>
#include <cstdlib>
#include <vector>

namespace {

constexpr int kCount = 1 << 18;
constexpr int kSteps = 20;

void check(cudaError_t error) {
    if (error != cudaSuccess) {
        std::fprintf(stderr, "CUDA error: %s\n", cudaGetErrorString(error));
        std::exit(1);
    }
}

__global__ void count_from(int* values, int first) {
    const int index = blockIdx.x * blockDim.x + threadIdx.x;
    values[index] = first + index;
}

__global__ void require_positive(int value) {
    assert(value > 0);
}

}  // namespace

int main(int argc, char**) {
    ncclComm_t comm;
    ddl_exit_on_error(ddl_nccl_init(&comm, nullptr));
    int rank = 0;
    int ranks = 0;
    ncclCommUserRank(comm, &rank);
    ncclCommCount(comm, &ranks);
    int* values = nullptr;
    check(cudaMalloc(&values, kCount * sizeof(int)));
    std::vector<int> sums(kCount);
    for (int step = 0; step < kSteps; ++step) {
        if (argc > 1 && step == kSteps / 2 && rank == ranks - 1) {
            require_positive<<<1, 1>>>(0);
            check(cudaDeviceSynchronize());
        }
        count_from<<<kCount / 256, 256>>>(values, step + rank);
        if (const ncclResult_t error = ncclAllReduce(values, values, kCount, ncclInt, ncclSum, comm, nullptr)) {
            std::fprintf(stderr, "NCCL error: %s\n", ncclGetErrorString(error));
            return 2;
        }
        check(cudaMemcpy(sums.data(), values, kCount * sizeof(int), cudaMemcpyDeviceToHost));
        for (int index = 0; index < kCount; ++index) {
            if (sums[index] != ranks * (step + index) + ranks * (ranks - 1) / 2) {
                std::fprintf(stderr, "error: sum %d of step %d is %d\n", index, step, sums[index]);
                return 3;
            }
        }
    }
    std::printf("rank %d has got the right sums\n", rank);
    return ncclCommDestroy(comm);
}
