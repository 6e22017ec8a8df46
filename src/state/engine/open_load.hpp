// Tracks a load from the return of resume() until the program confirms that it has loaded the snapshot.
//
// If a worker fails in that time, the agent counts a failed load; after two, the snapshot is rejected. The engine owns
// the object, and calls it from the training thread.
#pragma once

#include <optional>
#include <string>

#include "state/engine/resume_plan.hpp"
#include "state/engine/session.hpp"
#include "state/peers/exchange.hpp"

namespace ddl::state {

class OpenLoad {
public:
    // No other thread may use `store`. The store is needed only if the program uses named pieces and has several ranks.
    OpenLoad(SnapshotSession& session, const ResumeTask& task, const std::optional<ddlaunch::Store>& store,
             WaitLimit limit);

    // All ranks must call this method. A rank passes a description if the snapshot does not fit its state, and
    // otherwise "". If any rank passes a description, the method throws Misfit on all ranks, and the job is not
    // restarted.
    void agree_on_fit(const std::string& misfit);
    // Tells the agent that the load has succeeded. If ranks on other nodes may still read pieces from this node, the
    // method then waits until all ranks have called it.
    void close() noexcept;

private:
    SnapshotSession& session_;
    // The snapshot that is being loaded. It is cleared after a misfit, so that close() reports no success.
    wire::SnapshotId id_;
    std::optional<ddlaunch::Store> store_;
    Exchange exchange_;
    WaitLimit limit_;
};

}  // namespace ddl::state
