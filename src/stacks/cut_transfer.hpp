// Finds the rest of a read or write that a ptrace stop has cut short.
//
// /proc does not tell whether a running thread is inside a system call, so a stop can always hit a transfer, which then
// returns a short count. TracedThreads lets the thread transfer the rest before the program sees the count. That needs
// the call's arguments, which only x86-64 keeps: aarch64 overwrites the descriptor with the result.
#pragma once

#include <sys/types.h>
#include <sys/user.h>

#include <optional>

namespace ddl::stacks {

#if defined(__x86_64__)
// `call` holds the registers of a stopped thread that returns from a system call. Returns the registers with which the
// thread transfers the next piece of what is left, or nullopt if the call is complete or may be short by nature.
[[nodiscard]] std::optional<user_regs_struct> rest_of_transfer(pid_t thread, user_regs_struct call);
#endif

}  // namespace ddl::stacks
