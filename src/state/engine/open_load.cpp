#include "state/engine/open_load.hpp"

#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/report.hpp"
#include "state/pieces/piece_reader.hpp"

namespace ddl::state {

OpenLoad::OpenLoad(SnapshotSession& session, const ResumeTask& task, const std::optional<ddlaunch::Store>& store,
                   WaitLimit limit)
    : session_(session),
      id_(task.chosen),
      store_(prefixed(store, task.next, "load")),
      exchange_(store_, session.world.rank, session.world.world_size),
      limit_(std::move(limit)) {
}

void OpenLoad::agree_on_fit(const std::string& misfit) try {
    // Among the ranks with a misfit, the lowest has the greatest vote. All ranks report that rank's description.
    const auto vote = static_cast<std::uint64_t>(misfit.empty() ? 0 : session_.world.world_size - session_.world.rank);
    const std::uint64_t greatest = exchange_.greatest({vote}).front();
    if (greatest == 0) {
        return;
    }
    if (store_ && vote == greatest) {
        store_->set("misfit", misfit);
    }
    const std::string error = concat(
        {"snapshots: the snapshot of step ", std::to_string(id_.step),
         " does not fit: ", store_ ? store_->get("misfit") : misfit,
         "; undo the change, or start anew with --resume=never (if you have only added state, pass --resume=latest)"});
    session_.agent.ask(wire::PartAction::kLoaded, wire::to_text(std::exchange(id_, {})), -1, wire::kFetchFailed);
    // This barrier keeps any rank from failing before all have closed their loads, which would count as a failed load.
    static_cast<void>(exchange_.greatest({0}));
    ddlaunch::do_not_retry(error);
    throw Misfit(error);
} catch (const ddlaunch::StoreError&) {
    limit_.check_round();
    throw;
}

void OpenLoad::close() noexcept try {
    if (id_) {
        session_.agent.ask(wire::PartAction::kLoaded, wire::to_text(id_));
    }
    const bool has_other_nodes = session_.world.local_world_size < session_.world.world_size;
    if (has_other_nodes && id_.has(wire::SnapshotId::kHasPieces) && id_.has(wire::SnapshotId::kHasOwnParts)) {
        static_cast<void>(exchange_.greatest_within({0}, limit_.timeout));
    }
    session_.size_notes.on_loaded();
} catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): the round is over
}

}  // namespace ddl::state
