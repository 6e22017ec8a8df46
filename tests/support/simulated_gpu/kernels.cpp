#include "kernels.hpp"

#include <unistd.h>

#include <atomic>
#include <cstdlib>

#include "exchange.hpp"
#include "nccl_layout.hpp"

namespace simulated_gpu {
namespace {

std::atomic<int> launches{0};

// A graph runs a fresh copy each time.
struct Kernel {
    const void* device_communicator;
    std::vector<Transfer> transfers;

    bool operator()() {
        if (transfers.empty() && !is_stalling()) {
            return true;  // the cheap case, for benchmarks
        }
        if (is_aborted(device_communicator)) {
            for (const Transfer& transfer : transfers) {
                transfer.abort();
            }
            return true;
        }
        return !is_stalling() && advance_all();
    }

    bool advance_all() {
        bool done = true;
        for (Transfer& transfer : transfers) {
            done = transfer.advance() && done;
        }
        return done;
    }
};

}  // namespace

bool is_stalling() {
    static const char* const file = std::getenv("SIMULATED_GPU_STALL_FILE");
    return file != nullptr && access(file, F_OK) == 0;
}

void launch_nccl_kernel(const StreamPointer& stream, const void* device_communicator) {
    ++launches;
    enqueue(stream, Kernel{device_communicator, take_transfers(device_communicator)});
}

int nccl_launch_count() {
    return launches;
}

}  // namespace simulated_gpu
