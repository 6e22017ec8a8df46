// These functions let a resume get the parts of nodes that are no longer in the round. Such a node is either a spare
// (still in the job, but without workers), which serves its parts over the network, or it has left the job and may
// still be writing its parts to a shared directory.
//
// resume_snapshot() calls them only on rank 0, so that a large job does not flood the file server.
#pragma once

#include "state/engine/resume_plan.hpp"
#include "state/engine/session.hpp"
#include "worker/deadline.hpp"

namespace ddl::state {

[[nodiscard]] std::optional<wire::SnapshotId> snapshot_of_unfinished_file(std::string_view name);

// Finds the job's spare nodes during one resume, and asks each of them once which parts of the training it has.
class SpareSearch {
public:
    SpareSearch(const SnapshotSession& session, const WaitLimit& limit) : session_(session), limit_(limit) {
    }

    // Returns the offers of the spares that have not been asked before, as MoreSpares in resume_plan.hpp requires. It
    // blocks, and warns of each spare that cannot be asked.
    [[nodiscard]] std::vector<ResumeOffer> more_offers(SpareNeed need);

private:
    [[nodiscard]] std::vector<ResumeOffer> fetch_new_offers(const worker::Deadline& deadline);

    const SnapshotSession& session_;
    const WaitLimit& limit_;
    // The first call of more_offers() sets this deadline to half of the resume's timeout, so that the search ends
    // before the other ranks time out waiting for rank 0.
    std::optional<worker::Deadline> deadline_;
    std::optional<worker::Deadline> wait_for_absent_nodes_;
    // Each spare announces itself in a job note. This set has the notes' keys for the spares that were already asked.
    std::set<std::string> asked_;
};

// Sends the text that `request` returns to the job's spares, and returns their answers. `request` is called only if the
// job has spares. A spare that cannot be asked causes no warning here, because the resume warns of it later.
[[nodiscard]] std::vector<std::string> ask_spares_for_records(const SnapshotSession& session,
                                                              const std::function<std::string()>& request,
                                                              const WaitLimit& limit);

// Blocks until no partially written file of this training has changed for a few seconds, or until `limit` times out.
void await_writes_of_leavers(const SnapshotSession& session, const WaitLimit& limit);

}  // namespace ddl::state
