// Runs the steps of `ddlaunch test` in which each node gathers its facts and sends them to the first node.
//
// The first worker of each node calls survey(), which blocks. The nodes synchronize through the workers' store, and
// each needs only a fixed number of requests for that. survey() throws ddlaunch::StoreError if the store fails.
#pragma once

#include <cstddef>

#include <ddlaunch/store.hpp>

#include "base/result.hpp"
#include "commands/health/findings.hpp"
#include "commands/health/gather.hpp"
#include "commands/test_place.hpp"

namespace ddl::commands::health {

// The maximum size of a value that is sent to or from another node through the store. It fits into a small packet, so
// that a node whose link loses large packets can still report that problem.
inline constexpr std::size_t kLongestValue = 1000;

// Runs the test. On the first node it returns the facts of all nodes, ready for judge(). On the other nodes it returns
// an empty list.
[[nodiscard]] Result<Nodes> survey(ddlaunch::Store& store, const TestPlace& place, const Settings& settings);

}  // namespace ddl::commands::health
