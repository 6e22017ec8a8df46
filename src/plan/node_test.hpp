// How a launch becomes a test of its nodes: `ddlaunch test` and --test-first.
//
// Pure. The test's workers are ddlaunch itself, started as `work-for-test NAME=VALUE... [-- PROGRAM...]`. With
// --test-first they execute the program when the test has passed, so the nodes meet only once. What they must know is
// in their arguments, which leaves the program's environment as it would be without a test.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "plan/flags/asked.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

inline constexpr std::string_view kOwnProgram = "/proc/self/exe";
inline constexpr std::string_view kSelfTestWorker = "work-for-test";

// For make_plan(), when the program is chosen.
void derive_node_test(Asked& asked, const HostFacts& host, LaunchPlan& plan);

// In the place of worker_arguments(). `inherited`: the agent's environment.
[[nodiscard]] std::vector<std::string> test_arguments(const LaunchPlan& plan, const RankPlace& place,
                                                      const std::vector<std::string>& inherited);

}  // namespace ddl::plan
