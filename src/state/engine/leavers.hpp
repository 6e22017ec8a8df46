// Lets a resume wait for nodes that have left the job, and still write their parts to a shared directory.
//
// Used by resume_snapshot(), on rank 0, so that a large job does not flood the file server.
#pragma once

#include "state/engine/session.hpp"

namespace ddl::state {

[[nodiscard]] std::optional<wire::SnapshotId> snapshot_of_unfinished_file(std::string_view name);

// Returns when no unfinished file of this training has changed for some seconds, or at the limit's timeout.
void await_writes_of_leavers(const SnapshotSession& session, const WaitLimit& limit);

}  // namespace ddl::state
