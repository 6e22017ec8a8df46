// Decides whether a TCP connection that was opened on this machine belongs to the job or to another user.
//
// Driver owns this object. StoreHost uses it to check local clients of this node's store, and LiveJob to check local
// clients of another node's store. If the kernel does not reveal a connection's user, the connection is refused, unless
// the job's own workers could look the same. A connection that was closed before the check is accepted only if no other
// user has a process on the machine. Open connections of the agent's own user and of root are accepted without reading
// /proc. docs/reference/security.md lists the cases in which the user cannot be checked.
#pragma once

#include <sys/types.h>

#include <map>
#include <optional>
#include <string>

#include "base/time.hpp"
#include "base/user.hpp"
#include "net/socket.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

class Neighbours {
public:
    explicit Neighbours(const plan::LaunchPlan& plan);

    // Call this when the plan has a new store_key.
    void on_key_changed();

    // Returns why the client may not use the job's stores, or an empty string if the client is allowed.
    [[nodiscard]] std::string objection(const net::SocketEnd& client, const net::SocketEnd& server);

private:
    struct Verdict {
        std::string objection;
        Instant at;
    };

    // Whether a person who does not belong to the job has a process on this machine. Also true if /proc hides that.
    [[nodiscard]] bool has_other_users();
    [[nodiscard]] std::string objection_to_unseen(const std::string& address);
    [[nodiscard]] bool runs_agent_of_job(uid_t uid) const;
    [[nodiscard]] std::string remembered_objection_to(uid_t uid);
    [[nodiscard]] std::string objection_to(uid_t uid) const;

    const plan::LaunchPlan& plan_;
    Users users_;  // The owner comes first.
    // This socket's name shows the job's other agents on this machine that this agent's user belongs to the job.
    os::Fd member_socket_;
    os::Fd diagnostics_;
    std::map<uid_t, Verdict> verdicts_;
    std::optional<Instant> other_user_seen_at_;
    std::optional<bool> kernel_shows_connections_;
};

}  // namespace ddl::run
