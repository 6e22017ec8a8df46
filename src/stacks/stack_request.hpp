// Defines the request that the agent sends to its stack reader process, and the answer. Each is one packet. Both
// processes are forks of the same program, so they always agree on the format.
//
// run::StackReader and StackSampler's thread send the requests. This file does no I/O.
#pragma once

#include <sys/types.h>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"
#include "wire/stack.hpp"
#include "wire/worker_message.hpp"

namespace ddl::stacks {

// This struct is sent as its raw bytes.
struct StackRequest {
    enum class Kind : std::uint8_t {
        // Read the threads of a process that is about to be killed. Any thread may be stopped for that.
        kHung,
        // Read the threads of a healthy process. A thread is not stopped if that would disturb its system call.
        kRunning,
        // Like kRunning, but more careful, because no user has asked for the stacks. A thread is stopped only if two
        // requests in a row have seen it outside any read or write.
        kWatched,
        // Look up the function names for return addresses that a worker has reported.
        kAddresses,
        kCrash
    };

    Kind kind = Kind::kHung;
    pid_t pid = 0;
    // The thread to read, or 0 for all threads except those of libraries.
    pid_t thread = 0;
    // For kCrash, the agent's descriptor of the crash record.
    int record = -1;
    // For kCrash, whether to look up source files and lines.
    bool with_lines = true;
    // For kAddresses, the return addresses. The first 0 ends the list.
    std::array<std::uint64_t, wire::kMaxFrames> addresses{};
};

struct ThreadStack {
    wire::Stack stack{};
    char state = 'S';  // the thread's state letter in /proc
    // A counter that grows when the thread has woken up and slept again. Our own ptrace stops do not count.
    std::uint64_t wakeups = 0;
};

struct StackAnswer {
    // The main thread comes first, then the thread that it joins, and then the others with the busiest first.
    std::vector<ThreadStack> threads{};
    // A one-line error about a problem that affects all processes, such as forbidden ptrace. Empty on success.
    std::string error{};
    Duration cpu_time{};
};

inline constexpr std::size_t kMaxAnswerBytes = 128U << 10U;

// Returns the native call in which a Python thread of `answer` waits, or no frames if none does.
[[nodiscard]] wire::Frames native_wait_in(const StackAnswer& answer);

// Encodes the answer in at most kMaxAnswerBytes. Threads that do not fit are left out.
[[nodiscard]] std::string encode(const StackAnswer& answer);
[[nodiscard]] StackAnswer decode_stack_answer(std::string_view bytes);

}  // namespace ddl::stacks
