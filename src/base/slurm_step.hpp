// What the launcher and the worker library must read alike in a Slurm step's variables.
//
// Pure; for plan (SLURM_STEP_ID) and the worker library (also SLURM_STEP_TASKS_PER_NODE).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "base/text.hpp"

namespace ddl {

// In a step with several tasks on a node, this variable tells a worker which ranks are its node for snapshots, whatever
// LOCAL_WORLD_SIZE says. Its value is "NODE,FIRST RANK,NUMBER OF RANKS". If those are several ranks, the second
// variable names the socket of the agent that keeps their snapshots.
inline constexpr const char* kSnapshotNodeVariable = "DDLAUNCH_SNAPSHOT_NODE";
inline constexpr const char* kSnapshotSocketVariable = "DDLAUNCH_SNAPSHOT_SOCKET";
// Wrappers for srun often overwrite MASTER_PORT. This copy of it leads the library to the agent's store all the same.
inline constexpr const char* kServedPortVariable = "DDLAUNCH_SERVED_PORT";
// The job's id, where TORCHELASTIC_RUN_ID is not set.
inline constexpr const char* kRunIdVariable = "DDLAUNCH_RUN_ID";

// Is it the number of a step that srun started? Slurm's own (batch scripts, interactive shells of salloc) are not.
[[nodiscard]] bool is_slurm_step(std::string_view step_id);

// 20000 + 4 x ((job x 31 + step) mod 2500): the first of the four ports of this step.
inline constexpr std::size_t kPortsOfStep = 4;
[[nodiscard]] std::uint16_t slurm_port(std::uint64_t job, std::uint64_t step);

// Where they meet if somebody else has that port: 5000 further on, in the same range.
[[nodiscard]] std::uint16_t second_slurm_port(std::uint16_t port);

// "srun --pty bash" starts one task for people, a shell; the step's numbers of tasks and nodes say nothing about what
// is typed there. But a script in its place, or srun from within the shell, has tasks, and the variables of the
// terminal are still there: an interactive shell gives each command a process group of its own, those do not.
// `shares_group`: whether the process of that number is in this one's group, true where nobody can say.
template <class SharesGroup>
[[nodiscard]] bool is_typed_in_pty_shell(std::string_view pty_port, std::string_view task_pid,
                                         const SharesGroup& shares_group) {
    const std::optional<std::int64_t> task = parse_integer(task_pid);
    return !pty_port.empty() && (!task || *task < 1 || *task > INT32_MAX || !shares_group(static_cast<int>(*task)));
}

// The address of a node in what "scontrol getaddrs" ("n1: 10.0.0.1:6818") or "scontrol -o show node" print; empty if it
// is not there.
[[nodiscard]] std::string slurm_address(std::string_view answer, std::string_view node);

// "3(x2),2" -> 3 3 2: the tasks of each node. Error: the reason without the variable's name; more than `most` nodes
// are one.
[[nodiscard]] Result<std::vector<int>> expand_slurm_counts(std::string_view text, std::size_t most);

}  // namespace ddl
