#include "run/output/known_errors.hpp"

#include <fnmatch.h>

#include <algorithm>
#include <array>
#include <string>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "core/agent/last_words.hpp"

namespace ddl::run {
namespace {

using enum ErrorCause;

// The first matching row wins. The rows for InfiniBand and /dev/shm therefore come before those for host memory and
// disk, whose patterns would match the same errors. Each row needs an example in hints_test.cpp.
constexpr auto kKnownErrors = std::to_array<KnownError>({
    {kLockedMemory, "ibv_*Cannot allocate memory"},
    {kLockedMemory, "NCCL*unhandled system error", "NCCL WARN*ibv_*Cannot allocate memory"},
    {kUnknown, "Too many open files in system"},  // The limit of the process does not help here.
    {kOpenFiles, "Too many open files"},
    {kOpenFiles, "received 0 items of ancdata"},  // The kernel drops a passed descriptor for which there is no room.
    {kOpenFiles, "NCCL*unhandled system error", "NCCL WARN*Too many open files"},
    {kStaleFile, "Stale file handle"},
    {kSharedMemory, "unable to allocate shared memory"},  // PyTorch may add the reason of an unrelated, earlier error.
    {kSharedMemory, "/dev/shm*No space left"},
    {kSharedMemory, "No space left on device: '/dev/shm"},
    {kSharedMemory, "</torch_*No space left"},
    {kSharedMemory, "No space left", "_multiprocessing.SemLock("},
    {kUnknown, "creating shared memory segment*, error:"},
    {kSharedMemory, "Error while creating shared memory segment"},  // Older NCCL gives no reason.
    {kSharedMemory, "NCCL*unhandled system error", "NCCL WARN*No space left"},
    {kSharedMemory, "DataLoader worker (pid", "Bus error"},
    {kKilledLoader, "DataLoader worker (pid", "killed by signal: Killed"},
    {kDisk, "No space left on device"},
    {kDisk, "Disk quota exceeded"},
    {kDisk, "PytorchStreamWriter*file write failed"},
    {kDisk, "inline_container*unexpected pos"},
    {kDisk, "iostream error", "torch/serialization.py*in _save"},
    {kUnknown, "cudaHostAlloc"},  // Pinned memory is host memory, so these errors must not match the GPU rows below.
    {kUnknown, "cudaMallocHost"},
    {kUnknown, "CUDA host alloc"},
    {kGpuMemory, "CUDA*out?of?memory"},
    {kGpuMemory, "HIP *out of memory"},
    {kGpuMemory, "GPUassert: out of memory"},
    {kGpuMemory, "cudaErrorMemoryAllocation"},
    {kGpuMemory, "BLAS_STATUS_ALLOC_FAILED"},
    {kGpuMemory, "CUDNN_STATUS_ALLOC_FAILED"},
    {kGpuMemory, "CUDNN_STATUS_*DEVICE_ALLOCATION_FAILED"},
    {kGpuMemory, "Failed to CUDA [cm]alloc"},
    {kGpuMemory, "NCCL*unhandled cuda error", "NCCL WARN Cuda failure*out of memory"},
    {kGpuMemory, "RESOURCE_EXHAUSTED*Out of memory while trying to allocate"},
    {kGpuMemory, "RESOURCE_EXHAUSTED: Failed to allocate request for"},
    {kHiddenGpu, "", "Cuda failure*invalid device ordinal"},  // NCCL, if Slurm hides a peer's GPU.
    {kUnknown, "OutOfMemoryError"},
    {kUnknown, "static TLS block"},
    {kUnknown, "unable to mmap"},  // This error often means too many mappings, not too little memory.
    {kHostMemory, "MemoryError"},
    {kHostMemory, "std::bad_alloc"},
    {kHostMemory, "DefaultCPUAllocator: "},
    {kHostMemory, "Cannot allocate memory"},
    {kDebugger, "BdbQuit"},
    {kNoInput, "EOFError: EOF when reading a line"},
    {kLoopback, "connectFullMesh", "\\[127."},
    {kLoopback, "connectFullMesh", "\\[::1]"},
    {kUnknown, "No module named * a package"},  // the package was found, but cannot be used in that way
    {kMissingModule, ": No module named "},
    {kRankArgument, "unrecognized *--local[-_]rank"},  // argparse
    {kRankArgument, "arguments are required*--local[-_]rank"},
    {kRankArgument, "not used by the HfArgumentParser*--local[-_]rank"},
    {kRankArgument, "No such option*--local[-_]rank"},            // click
    {kRankArgument, "Unknown command line flag 'local[-_]rank"},  // Abseil and gflags
    {kUnknown, "error: "},  // Command-line parsers and many programs mark an error in this way.
    {kDebugger, "", "Quitting pdb will kill the process"},  // Since Python 3.14, pdb exits without an exception.
});

bool matches(std::string_view text, const char* pattern) {
    return ::fnmatch(concat({"*", pattern, "*"}).c_str(), std::string(text).c_str(), FNM_CASEFOLD) == 0;
}

}  // namespace

std::span<const KnownError> known_errors() {
    return kKnownErrors;
}

const KnownError* find_known_error(const wire::Death& death) {
    const std::string error = core::final_error(death);
    const std::string output =
        concat({death.message, "\n", join(death.stderr_tail, "\n"), "\n", join(death.stdout_tail, "\n")});
    const auto* const row = std::ranges::find_if(kKnownErrors, [&error, &output](const KnownError& one) {
        return matches(error, one.error) && std::ranges::any_of(split(output, '\n'), [&one](std::string_view line) {
                   return matches(line, one.evidence);
               });
    });
    return row == kKnownErrors.end() ? nullptr : row;
}

}  // namespace ddl::run
