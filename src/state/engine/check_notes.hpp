// Finds the notes against which a rank checks its resume. They lie on the node that ran this rank before.
//
// For the resume and the engine, which never read the notes. The calls block.
#pragma once

#include <optional>
#include <string>

#include "state/engine/resume_plan.hpp"
#include "state/engine/session.hpp"

namespace ddl::state {

[[nodiscard]] std::string notes_on_this_node(const AgentParts& agent, const wire::PartName& part);

// All ranks call it. Returns this rank's notes on the chosen snapshot if only another node has them. They pass through
// the store, so at most 64 ranks are served.
[[nodiscard]] std::string fetch_missing_notes(const SnapshotSession& session, const ResumeTask& task,
                                              const std::optional<ddlaunch::Store>& store);

}  // namespace ddl::state
