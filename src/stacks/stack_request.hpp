// What the agent asks its stack reader, and the answer: one packet each way, between two forks of one program.
//
// Sent by run::StackReader and by StackSampler's thread. Pure.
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

// Sent as its bytes.
struct StackRequest {
    enum class Kind : std::uint8_t {
        kHung,       // the threads of a process that is about to be ended
        kRunning,    // the same, without stopping a thread whose system call would show it
        kWatched,    // as kRunning, but nobody has asked: a stop needs two sightings outside any transfer
        kAddresses,  // names for the return addresses that a worker has reported
        kCrash
    };

    Kind kind = Kind::kHung;
    pid_t pid = 0;
    pid_t thread = 0;                                         // 0: all of the program's own
    int record = -1;                                          // the agent's descriptor of a crash record
    bool with_lines = true;                                   // of a crash
    std::array<std::uint64_t, wire::kMaxFrames> addresses{};  // up to the first 0
};

struct ThreadStack {
    wire::Stack stack{};
    char state = 'S';           // as /proc has it
    std::uint64_t wakeups = 0;  // changes when the thread has slept anew, but not through our stops
};

struct StackAnswer {
    std::vector<ThreadStack> threads{};  // the main thread, the one that it joins, and then the busiest first
    std::string error{};                 // one line, about what holds for all processes
    Duration cpu_time{};
};

inline constexpr std::size_t kMaxAnswerBytes = 128U << 10U;

// Returns the native call in which a Python thread of `answer` waits, or no frames if none does.
[[nodiscard]] wire::Frames native_wait_in(const StackAnswer& answer);

// Leaves out the threads that do not fit.
[[nodiscard]] std::string encode(const StackAnswer& answer);
[[nodiscard]] StackAnswer decode_stack_answer(std::string_view bytes);

}  // namespace ddl::stacks
