// What Horovod's workers look for: their place, and where they meet.
//
// Given to every worker whose environment says HOROVOD_CONTROLLER=gloo, whatever launch that is; `ddlaunch horovodrun`
// says so. They meet at the agents' store, which speaks Horovod's protocol, too (wire/http_store.hpp). Called by
// plan/worker_environment; pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "plan/launch_plan.hpp"

namespace ddl::plan {

constexpr std::string_view kHorovodController = "HOROVOD_CONTROLLER";
constexpr std::string_view kGlooInterface = "HOROVOD_GLOO_IFACE";
// "4,2": workers of every node by its rank, where they are not as many everywhere.
constexpr std::string_view kNodeWorkers = "DDLAUNCH_NODE_WORKERS";

// `node_workers`: the value of kNodeWorkers, or empty.
[[nodiscard]] std::vector<Variable> horovod_environment(const LaunchPlan& plan, const RankPlace& place,
                                                        std::string_view node_workers);

}  // namespace ddl::plan
