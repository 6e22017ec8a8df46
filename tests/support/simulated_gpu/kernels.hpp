// What happens when NCCL launches a kernel. None of its device code runs.
// The kernel first performs the transfers of exchange.hpp, if any, and so waits for its peers.
// While the file SIMULATED_GPU_STALL_FILE exists, a kernel blocks its stream. It ends when the file is
// removed or, like a real one, when its communicator's abort flag is set.
// An aborted kernel reports no error, and leaves garbage in the outputs of its unfinished transfers.
#pragma once

#include "streams.hpp"

namespace simulated_gpu {

bool is_stalling();

// The first argument of every NCCL kernel is the communicator's copy in device memory.
void launch_nccl_kernel(const StreamPointer& stream, const void* device_communicator);

// Launches that were captured into a graph count once.
int nccl_launch_count();

}  // namespace simulated_gpu
