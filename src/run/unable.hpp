// The only word of a launcher that ends before it is an agent: the other nodes wait for it, and learn why in vain.
//
// Called by main and launch() after they have told the user. Blocks for two seconds at the most, and only as long as
// somebody may listen where the nodes meet: where people start the nodes one by one, nobody there means at once that
// nobody waits; where a scheduler starts all together, the coordinator may be a moment late.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"
#include "wire/handshake.hpp"

namespace ddl::run {

void tell_coordinator(const plan::LaunchPlan& plan, std::shared_ptr<const wire::Keyring> keys, int exit_code,
                      const std::string& why);

// Where there is no plan, since something was wrong with what was asked for: what is known of the rendezvous counts.
void tell_coordinator(const plan::Requested& requested, const plan::HostFacts& host, int exit_code,
                      const std::string& why);

}  // namespace ddl::run
