// Decides whether a TCP connection that was opened on this machine belongs to the job or to another user.
//
// Driver owns this object. StoreHost uses it to check local clients of this node's store, and LiveJob to check local
// clients of another node's store. If the kernel does not reveal a connection's user, the connection is accepted. The
// exception is a connection that was closed before the check: it is accepted only if no other user has a process on the
// machine. Open connections of the agent's own user and of root are accepted without reading /proc.
#pragma once

#include <sys/types.h>

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "base/time.hpp"
#include "base/user.hpp"
#include "net/socket.hpp"

namespace ddl::run {

class Neighbours {
public:
    // `job_users` returns the users who may use the job, with the job's owner first.
    explicit Neighbours(std::function<Users()> job_users);

    // Returns why the client may not use the job's stores, or an empty string if the client is allowed.
    [[nodiscard]] std::string objection(const net::SocketEnd& client, const net::SocketEnd& server);

private:
    struct Verdict {
        std::string objection;
        Instant at;
    };

    // Whether a person who does not belong to the job has a process on this machine. Also true if /proc hides that.
    [[nodiscard]] bool has_other_users();
    [[nodiscard]] std::string remembered_objection_to(uid_t uid);
    [[nodiscard]] std::string objection_to(uid_t uid) const;

    std::function<Users()> job_users_;
    os::Fd diagnostics_;
    std::map<uid_t, Verdict> verdicts_;
    std::optional<Instant> other_user_seen_at_;
};

}  // namespace ddl::run
