// Tells the agent that a training has finished, and later that the process which finished it has ended well.
//
// SnapshotEngine calls finish_at_agent(). The agent removes a training's snapshots only after both reports, because the
// program saves its results in between, and the agent may see only the exit code of a wrapper script.
#pragma once

#include <cstdint>

#include "state/peers/agent_parts.hpp"

namespace ddl::state {

// Blocks while the agent makes room for the program's final save, but for at most two minutes. Throws as
// AgentParts::ask() does. From then on the process reports its end by itself, if it ends through exit().
void finish_at_agent(const AgentParts& agent, std::uint64_t generation, const wire::SnapshotId& last);

// Reports the end of a process that is about to call _exit(code). Does nothing unless `code` is 0 and this very process
// has finished a training.
void report_exit(int code) noexcept;

}  // namespace ddl::state
