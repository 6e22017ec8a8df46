// Lets a resume reach the parts of nodes that have left the round. Spares serve theirs, and nodes that have left the
// job may still write theirs to a shared directory.
//
// Used by resume_snapshot(), on rank 0, so that a large job does not flood the file server.
#pragma once

#include "state/engine/resume_plan.hpp"
#include "state/engine/session.hpp"
#include "worker/deadline.hpp"

namespace ddl::state {

[[nodiscard]] std::optional<wire::SnapshotId> snapshot_of_unfinished_file(std::string_view name);

// Calls the job's spares for one resume, and asks each once for its parts of the session's training.
class SpareSearch {
public:
    SpareSearch(const SnapshotSession& session, const WaitLimit& limit) : session_(session), limit_(limit) {
    }

    // This is the MoreSpares of resume_plan.hpp. It blocks, and warns of each spare that cannot be asked.
    [[nodiscard]] std::vector<ResumeOffer> more_offers(SpareNeed need);

private:
    [[nodiscard]] std::vector<ResumeOffer> fetch_new_offers(const worker::Deadline& deadline);

    const SnapshotSession& session_;
    const WaitLimit& limit_;
    // It is set by the call, and ends early enough for the other ranks, which wait meanwhile.
    std::optional<worker::Deadline> deadline_;
    std::optional<worker::Deadline> wait_for_absent_nodes_;
    // The keys of the notes whose spares have been asked.
    std::set<std::string> asked_;
};

// Returns the spares' answers to the request, which is made only if the job has any. A spare that cannot be asked is
// left out in silence, because the resume then warns of it.
[[nodiscard]] std::vector<std::string> ask_spares_for_records(const SnapshotSession& session,
                                                              const std::function<std::string()>& request,
                                                              const WaitLimit& limit);

// Returns when no unfinished file of this training has changed for some seconds, or at the limit's timeout.
void await_writes_of_leavers(const SnapshotSession& session, const WaitLimit& limit);

}  // namespace ddl::state
