// Merges the snapshots, warnings and excluded nodes of two results of the same job. This code does no I/O.
//
// The result file is first written before the last snapshot reaches the disk, because SIGKILL may follow. By the time
// the snapshot is on disk, the nodes have disconnected from each other. So each node adds its own parts to the result
// file, and a snapshot counts as complete once the file lists all its parts.
#pragma once

#include <string>

namespace ddl::run {

// Returns `kept` with the information of `other` added. Both are texts from result_json(). If they are from different
// jobs, or one is in an older format, or `other` is from an earlier round, `kept` is returned unchanged.
[[nodiscard]] std::string merged_results(const std::string& kept, const std::string& other);

}  // namespace ddl::run
