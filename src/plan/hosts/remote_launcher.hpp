// What starts an agent on another host from here: ssh, pdsh, srun, mpirun or qrsh, one process of it for each
// host, so that every agent has streams and an exit code of its own.
//
// Called by make_remote_plan(); pure. Nothing but the agent's own command line, which holds no variable and nothing of
// the job, is put behind it: an agent is told the rest over its standard input, or where that does not reach it (pdsh)
// by a file in a folder that the hosts share.
#pragma once

#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"
#include "plan/host_facts.hpp"
#include "plan/hosts/remote_facts.hpp"

namespace ddl::plan {

enum class RemoteKind : std::uint8_t { kSsh, kPdsh, kSrun, kMpirun, kQrsh };

struct RemoteLauncher {
    RemoteKind kind = RemoteKind::kSsh;
    std::vector<std::string> before;       // the program and what stands in front of the host's name
    std::vector<std::string> behind;       // and behind it
    std::vector<std::string> environment;  // NAME=VALUE, for the launcher itself
    std::string note;                      // why it is another one than was meant; else empty

    // By mpirun, srun, and by pdsh behind USER@, the colons of an IPv6 address are taken for something else.
    [[nodiscard]] bool can_name(const std::string& host) const {
        return host.find(':') == std::string::npos || kind == RemoteKind::kSsh ||
               (kind == RemoteKind::kPdsh && host.find('@') == std::string::npos);
    }
    // Whether the agent's standard input is ours.
    [[nodiscard]] bool forwards_input() const {
        return kind != RemoteKind::kPdsh;
    }
    // Whether it ends by itself, after the agent, when its input has. srun must not be killed: its step would go on.
    [[nodiscard]] bool ends_with_input() const {
        return kind == RemoteKind::kSrun || kind == RemoteKind::kMpirun || kind == RemoteKind::kQrsh;
    }
};

// By --launcher, --launcher-args and --ssh-port.
[[nodiscard]] Result<RemoteLauncher> choose_remote_launcher(const Requested& requested, const HostFacts& host,
                                                            const RemoteFacts& facts);

// What runs `words` on `host`.
[[nodiscard]] std::vector<std::string> command_for(const RemoteLauncher& launcher, const std::string& host,
                                                   const std::vector<std::string>& words);

}  // namespace ddl::plan
