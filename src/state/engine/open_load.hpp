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
    // No other thread uses `store`. It is needed only if the program uses pieces, and has several ranks.
    OpenLoad(const SnapshotSession& session, const ResumeTask& task, const std::optional<ddlaunch::Store>& store,
             WaitLimit limit);

    // All ranks call it. If one of them passes a text, it ends the job and throws Misfit on all.
    void agree_on_fit(const std::string& misfit);
    // Tells the agent that the load has succeeded. Where other nodes may still read from this one, it then waits until
    // all ranks have called it.
    void close() noexcept;

private:
    const SnapshotSession& session_;
    wire::SnapshotId id_;  // none after a misfit
    std::optional<ddlaunch::Store> store_;
    Exchange exchange_;
    WaitLimit limit_;
};

}  // namespace ddl::state
