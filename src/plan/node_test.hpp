// Turns a launch into a test of its nodes, for `ddlaunch test` and --test-first.
//
// This file does no I/O. The test's workers are the ddlaunch binary itself, started as `work-for-test NAME=VALUE... [--
// PROGRAM...]`. With --test-first they exec the program once the test has passed, so the nodes need only one
// rendezvous. The test's settings are passed as arguments, so the program's environment is the same as without a test.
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

// Fills in plan.test. make_plan() calls this after it has chosen the program.
void derive_node_test(Asked& asked, const HostFacts& host, LaunchPlan& plan);

// Returns the command line of a test worker, which is used instead of worker_arguments(). `inherited` is the agent's
// environment.
[[nodiscard]] std::vector<std::string> test_arguments(const LaunchPlan& plan, const RankPlace& place,
                                                      const std::vector<std::string>& inherited);

}  // namespace ddl::plan
