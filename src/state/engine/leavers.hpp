// Lets a resume reach the parts of nodes that have left the round. Spares serve theirs, and nodes that have left the
// job may still write theirs to a shared directory.
//
// Used by resume_snapshot(), on rank 0, so that a large job does not flood the file server.
#pragma once

#include "state/engine/resume_plan.hpp"
#include "state/engine/session.hpp"

namespace ddl::state {

[[nodiscard]] std::optional<wire::SnapshotId> snapshot_of_unfinished_file(std::string_view name);

// Returns the parts of this lineage that the job's spares have. Warns of each spare that cannot be asked.
[[nodiscard]] std::vector<ResumeOffer> ask_spares(const SnapshotSession& session, wire::LineageId lineage,
                                                  const WaitLimit& limit);

// Returns when no unfinished file of this training has changed for some seconds, or at the limit's timeout.
void await_writes_of_leavers(const SnapshotSession& session, const WaitLimit& limit);

}  // namespace ddl::state
