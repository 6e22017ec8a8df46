// While a rank trains, it records notes about the steps after a snapshot. After a resume, it compares the repeated
// steps with those notes. These functions find the notes, which are stored on the node that ran the rank before.
//
// resume_snapshot() and SnapshotEngine call them, and pass the notes on without parsing them. The calls block.
#pragma once

#include <optional>
#include <string>

#include "state/engine/resume_plan.hpp"
#include "state/engine/session.hpp"

namespace ddl::state {

[[nodiscard]] std::string notes_on_this_node(const AgentParts& agent, const wire::PartName& part);

// Returns this rank's notes on the chosen snapshot if only another node has them, and otherwise "". All ranks must call
// this function. The notes pass through the store, so at most 64 ranks get theirs.
[[nodiscard]] std::string fetch_missing_notes(const SnapshotSession& session, const ResumeTask& task,
                                              const std::optional<ddlaunch::Store>& store);

}  // namespace ddl::state
