// The host that the agents of many hosts meet at: by which name, and whether all of them know it.
//
// For make_remote_plan(). Pure but for the injected look at names.
#pragma once

#include <string>

#include "plan/flags/requested.hpp"
#include "plan/hosts/remote_facts.hpp"

namespace ddl::plan {

// As the flags say, else `first`; empty where it is a server (etcd) or no single host.
[[nodiscard]] std::string meeting_host(const Requested& requested, const std::string& first);

// False for a name that means another machine to everybody (localhost), or nothing here: ssh alone knows it then.
[[nodiscard]] bool may_be_known_to_all(const std::string& name, const RemoteFacts& facts);

// In the flags that say where to meet, whoever has set them.
void rename_meeting_host(Requested& agent, const std::string& before, const std::string& after);

}  // namespace ddl::plan
