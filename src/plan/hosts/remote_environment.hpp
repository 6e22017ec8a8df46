// Which variables the hosts of a job that is started from here are given, beside those that they have.
//
// Called by make_remote_plan(); pure but for the injected look at the file of --env-file.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"
#include "plan/host_facts.hpp"
#include "plan/hosts/remote_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// NAME=VALUE, each name once: by prefix, then --export, --env-file and what another launcher's line has read and made;
// later ones win. $NAME=VALUE is a line of .deepspeed_env that the host expands (wire::kExpandMark).
[[nodiscard]] Result<std::vector<std::string>> variables_for_hosts(const Requested& requested, const HostFacts& host,
                                                                   const RemoteFacts& facts);

// The Python that `program` runs under here, for PYTHON_EXEC there; empty: it needs none, or the user has said
// something about that of the hosts. `variables`: what they are given.
[[nodiscard]] std::string python_for_hosts(const Requested& requested, const HostFacts& host,
                                           const std::vector<std::string>& variables, const Program& program);

// On a host: its own `path` behind the folder of the Python that the starter has `sent`, so that workers find ninja and
// the other programs of their environment. Empty where it can stay: the folder is in it, or a PATH was sent.
[[nodiscard]] std::string path_with_python(const std::vector<std::string>& sent, std::string_view path);

}  // namespace ddl::plan
