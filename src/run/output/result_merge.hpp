// Adds to a job's result what another result of the same job knows about its state.
//
// Pure. A result is written before the last snapshot, because SIGKILL may follow, and the nodes have parted by the time
// that snapshot is on disk. So each node amends the file, and a snapshot is complete once all its parts are named
// there.
#pragma once

#include <string>

namespace ddl::run {

// Both are texts of result_json(). If either is of another job or of an older release, `kept` is returned as it is.
[[nodiscard]] std::string merged_results(const std::string& kept, const std::string& other);

}  // namespace ddl::run
