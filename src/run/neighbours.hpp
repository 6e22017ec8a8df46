// Tells the job's own connections on this machine from those of other users.
//
// Owned by Driver. StoreHost asks it about clients on this machine, and LiveJob about those of another node's store.
// What the kernel does not tell counts as the job's; but a connection that was closed at once, and so has no user,
// only while no other user is on the machine. It reads /proc for none of this user's and root's open connections.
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
    // `job_users`: the owner first.
    explicit Neighbours(std::function<Users()> job_users);

    // Why the client may not use the job's stores; empty: it may.
    [[nodiscard]] std::string objection(const net::SocketEnd& client, const net::SocketEnd& server);

private:
    struct Verdict {
        std::string objection;
        Instant at;
    };

    [[nodiscard]] bool has_other_users();  // with a process on this machine
    [[nodiscard]] std::string remembered_objection_to(uid_t uid);
    [[nodiscard]] std::string objection_to(uid_t uid) const;

    std::function<Users()> job_users_;
    os::Fd diagnostics_;
    std::map<uid_t, Verdict> verdicts_;
    std::optional<Instant> other_user_seen_at_;
};

}  // namespace ddl::run
