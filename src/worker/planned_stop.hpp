// Lets the Snapshots class take part in planned stops (see ddlaunch/checkpoint.hpp), without disturbing a program that
// also asks about these stops itself.
//
// The functions are implemented in checkpoint.cpp. Unless noted, call them from the thread that reports the steps.
#pragma once

#include <cstdint>

#include "worker/process_wide.hpp"

namespace ddl::worker {

// Reports `step` to the agent. Returns a number that identifies the planned stop that is due at or before this step, or
// 0 if none is due. The program's own checkpoint_requested() still reports that stop.
[[nodiscard]] DDL_PROCESS_WIDE std::uint64_t planned_stop_at(std::uint64_t step) noexcept;
// Like planned_stop_at(), for the step that was reported last.
[[nodiscard]] DDL_PROCESS_WIDE std::uint64_t planned_stop_reached() noexcept;

// Whether this node's agent got a stop signal, and waits for the last snapshot. Any thread may call this.
[[nodiscard]] DDL_PROCESS_WIDE bool is_node_leaving() noexcept;
// Whether this node is leaving, or the job wants a snapshot before another node stops. Any thread may call this.
[[nodiscard]] DDL_PROCESS_WIDE bool is_stop_near() noexcept;

// Tells the agent that this rank's state is saved, so that the planned stop may proceed. Returns false without doing so
// if a StopHold exists, or if the program asks about stops itself. The program's next call then tells the agent.
DDL_PROCESS_WIDE bool pass_planned_stop() noexcept;

// Whether the stop that is due was requested by `ddlaunch restart`.
[[nodiscard]] DDL_PROCESS_WIDE bool is_stop_a_rehearsal() noexcept;

// While a StopHold exists, this process does not tell the agent that the planned stop may proceed.
class DDL_PROCESS_WIDE StopHold {
public:
    StopHold() noexcept;
    StopHold(const StopHold&) = delete;
    StopHold& operator=(const StopHold&) = delete;
    ~StopHold();
};

}  // namespace ddl::worker
