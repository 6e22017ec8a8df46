// The command line of `horovodrun` (0.28.1): its flags and hosts, and the variables that its workers find.
//
// Called by cli for `ddlaunch horovodrun`. Workers meet through Gloo at the agents' store; Horovod need not be here.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "plan/launchers/foreign_line.hpp"

namespace ddl::plan {

[[nodiscard]] std::span<const ForeignFlag> horovod_flags();

// `words` without the tool's name.
[[nodiscard]] Result<Requested> through_horovodrun(const std::vector<std::string>& words, const ForeignFacts& facts);

}  // namespace ddl::plan
