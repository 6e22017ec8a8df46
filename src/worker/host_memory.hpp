// Tells whether the CPU can read an address that the program has passed, which might point into GPU memory.
//
// The test is one system call, in which the kernel reads the address just as the program would. process_vm_readv is
// unsuitable, because it refuses pinned and managed memory, which the CPU can read. If the system call fails for any
// reason other than a bad address, the address counts as readable.
#pragma once

#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>

namespace ddl::worker {

// Passes the address to rt_sigprocmask as the signal set, with an invalid operation. The kernel copies the set before
// it rejects the operation, so the call changes nothing, and fails with EFAULT if the address is unreadable.
[[nodiscard]] inline bool is_host_memory(const void* address) {
    constexpr long kNoOperation = -1;
    constexpr std::uintptr_t kSetBytes = 8;
    const std::uintptr_t set = reinterpret_cast<std::uintptr_t>(address) & ~(kSetBytes - 1);
    return set != 0 && (::syscall(SYS_rt_sigprocmask, kNoOperation, set, nullptr, kSetBytes) == 0 || errno != EFAULT);
}

}  // namespace ddl::worker
