// Explains why this agent cannot listen on a port that its command names.
//
// Called by Rendezvous and StoreHost after the failure. It may read /proc for some milliseconds, and changes nothing.
#pragma once

#include <cstdint>
#include <string>

#include "plan/launch_plan.hpp"

namespace ddl::run {

// Names the scheduler's tasks if several share this node and the port is in use. Otherwise it returns `error`.
[[nodiscard]] std::string explain_port_failure(const plan::LaunchPlan& plan, std::uint16_t port, std::string error);

}  // namespace ddl::run
