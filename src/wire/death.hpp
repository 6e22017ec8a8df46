// How a round goes wrong: why ranks ended, and what they were doing when it hung.
//
// Parts of agent messages (wire/agent_message.hpp); made by agents and the coordinator, shown in the report. The limits
// on their texts are those of the messages.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"
#include "wire/stack.hpp"

namespace ddl::wire {

enum class DeathKind : std::uint8_t { kExited, kSignalled, kStartFailed, kNodeLost, kOutOfMemory, kHung };

// What is wrong with a node's GPUs or InfiniBand ports.
struct HardwareFault {
    std::string text{};   // the devices, and what to do; empty: nothing is wrong
    bool is_new = false;  // since the node's last round began
    int local_rank = -1;  // whose GPU it is; -1: nobody's in particular

    friend bool operator==(const HardwareFault&, const HardwareFault&) = default;
};

// Why one rank ended when nobody asked it to, or what it had failed of before it was asked.
struct Death {
    DeathKind kind = DeathKind::kExited;
    int rank = -1;  // global; -1: a lost node, or a silent job
    int local_rank = -1;
    std::string node;
    int pid = 0;
    int status = 0;  // exit code, signal number, or errno, by kind; of a node that left by itself, its agent's code
    Duration age{};  // how long ago it died, or had said its error, at the moment the message was made
    std::string message;  // from the worker's error file, or the failed step of a start
    std::vector<std::string> stderr_tail;
    std::string error_file;
    std::string log_file;         // that has the whole of its stderr; empty: none has
    bool memory_ran_out = false;  // it exited after the kernel had killed some process on its node for want of memory
    bool told_to_end = false;     // by the launcher, after it had said its error; `status` is how it ended then
    bool ran_on = false;          // it was in its main program then, or wrote on: it may have caught that error
    Duration head_start{};        // how long a preloader had run its imports before the round began
    Duration hang_limit{};        // that it has missed
    std::vector<std::string> stdout_tail{};  // empty if stderr says it all
    Stack stack{};                           // of its crash; `source` is its heading, or tells how to get one
    bool undecided = false;                  // it comes first, but no evidence puts the fault on its node
    std::string hardware{};      // the fault on its node that explains it; with pid 0, it had not failed itself
    bool stdout_unseen = false;  // its stdout did not pass through ddlaunch
    bool may_be_old = false;     // it may have caught the error in its output long before
    bool lingers = false;        // its main thread has raised, and no exit code has come; `status` is 1
    std::string core_dump{};     // where its core dump is on its node; empty: the kernel has written none
    bool after_script = false;   // its script had ended without a traceback, so only its shutdown has failed

    friend bool operator==(const Death&, const Death&) = default;
};

// The end of the sentence that describes a death with `after_script`.
inline constexpr std::string_view kAfterScript = " after its script had ended";

// What ranks were doing when their round hung. A native program has one for each thread of its own.
struct Trace {
    std::vector<int> ranks{};  // ascending; empty: it is about none in particular
    Stack stack{};
    std::string text{};         // without ranks: what a library says about the whole job
    std::vector<int> behind{};  // likewise: the ranks that have launched the fewest collectives
    std::string dump{};         // likewise: the path of PyTorch's flight recorder dumps, to which it adds the rank

    friend bool operator==(const Trace&, const Trace&) = default;
};

}  // namespace ddl::wire
