// Tells whether the processor can read an address that the program has passed, which may be that of a GPU's memory.
//
// One system call, in which the kernel reads as the program would. process_vm_readv would refuse pinned and managed
// memory, which can be read. Where the kernel does not answer, the address counts as readable.
#pragma once

#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>

namespace ddl::worker {

// The kernel copies a set of signals before it refuses the operation.
[[nodiscard]] inline bool is_host_memory(const void* address) {
    constexpr long kNoOperation = -1;
    constexpr std::uintptr_t kSetBytes = 8;
    const std::uintptr_t set = reinterpret_cast<std::uintptr_t>(address) & ~(kSetBytes - 1);
    return set != 0 && (::syscall(SYS_rt_sigprocmask, kNoOperation, set, nullptr, kSetBytes) == 0 || errno != EFAULT);
}

}  // namespace ddl::worker
