// Explains why this agent cannot listen on a port that its command names.
//
// Called by Rendezvous and StoreHost after the failure. It may read /proc for some milliseconds, and changes nothing.
#pragma once

#include <cstdint>
#include <string>

#include "plan/launch_plan.hpp"

namespace ddl::run {

// Returns the message for a failure to listen on `port`. If several scheduler tasks share this node and the port is in
// use, the message says so and names the port's owner. Otherwise `error` is returned unchanged.
[[nodiscard]] std::string explain_port_failure(const plan::LaunchPlan& plan, std::uint16_t port, std::string error);

}  // namespace ddl::run
