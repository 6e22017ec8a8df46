// Ends a job. It sends every agent the job's verdict, and keeps the coordinator's process alive until all have heard
// it.
//
// The coordinator uses this class from the moment when the job is over. It waits briefly for agents that are known to
// be still connecting, because they would otherwise wait for a job that is gone. If the job has succeeded, a spare node
// whose command no member has run gets an error instead, because its work was not done.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "core/rounds/job.hpp"

namespace ddl::core {

class Farewell {
public:
    // `patience` is how long to wait for agents that have not connected yet.
    Farewell(Job& job, wire::JobOver verdict, Duration patience);

    void tell(Job& job, PeerId id) const;
    // Drops the agents that have not left in time, and emits CoordinationEnded once when no agent is left to wait for.
    // Call it after every event and at every deadline.
    void proceed(Job& job, bool some_are_on_their_way);
    // Restarts the time that agents have to leave, because a node is interrupted or its workers are still saving.
    void extend(const Job& job);
    // Keeps the coordinator for one more lease timeout. A silent node may have given up its session, and then learns of
    // a stop only when it calls this node.
    void await_calls(const Job& job);
    [[nodiscard]] bool is_success() const {
        return verdict_.exit_code == 0;
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const;

private:
    wire::JobOver verdict_;
    wire::JobOver for_others_;
    // The digests of the commands that the members have run. The set is empty unless the job has succeeded.
    std::set<std::string> commands_run_;
    std::optional<Instant> leave_by_;
    std::optional<Instant> come_by_;
    std::optional<Instant> answer_calls_until_;
    bool ended_ = false;
};

}  // namespace ddl::core
