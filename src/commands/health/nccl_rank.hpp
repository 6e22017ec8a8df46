// Runs one rank of an all-reduce for `ddlaunch test`, in a separate process that loads CUDA and NCCL with dlopen().
//
// nccl_survey.hpp starts this process and kills it if it takes too long, so any call here may block. Before each step,
// the process sends its parent an AllReduce result which says that this step has hung. The last message that the parent
// receives is therefore always the true result, even after a hang.
#pragma once

#include "commands/health/gather.hpp"

namespace ddl::commands::health {

// A message that begins with this character carries NCCL's unique id. Rank 0 sends the id to its parent process, and
// every rank then receives it from its own parent.
inline constexpr char kIdMark = '#';
inline constexpr std::string_view kRoundTripTask = "round-trip";

// Runs the rank, sends its results on the socket os::kPassedDescriptor, and exits. It reads the settings library, rank,
// ranks, device, bytes and task. With ranks=0 it only identifies the GPU, and creates no CUDA context. With
// task=round-trip it tests the memory copies that a snapshot makes, instead of NCCL.
[[noreturn]] void run_nccl_rank(const Settings& settings);

// Returns the number of bytes from which nccl-tests computes the bus bandwidth of an all-reduce of `bytes`. With a
// single rank NCCL only copies the buffer, so the buffer's size is returned.
[[nodiscard]] constexpr std::int64_t bus_bytes(std::int64_t bytes, int ranks) {
    return ranks == 1 ? bytes : bytes * 2 * (ranks - 1) / ranks;
}

}  // namespace ddl::commands::health
