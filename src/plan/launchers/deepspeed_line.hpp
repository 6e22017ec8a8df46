// The command line of `deepspeed`: its flags, defaults and worker environment, for one node, for one of several
// (--no_ssh), or for all hosts of a hostfile.
//
// Called by cli when ddlaunch is called `deepspeed` or as `ddlaunch deepspeed`. Hosts and slots come from the hostfile
// grammar; everything else is handed on as a Requested: to make_remote_plan() where it names hosts, else to
// make_plan().
#pragma once

#include <span>
#include <string>
#include <vector>

#include "plan/launchers/foreign_line.hpp"

namespace ddl::plan {

[[nodiscard]] std::span<const ForeignFlag> deepspeed_flags();

// `words` without the tool's name.
[[nodiscard]] Result<Requested> through_deepspeed(const std::vector<std::string>& words, const ForeignFacts& facts);

}  // namespace ddl::plan
