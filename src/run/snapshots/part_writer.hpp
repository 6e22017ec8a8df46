// Writes the snapshot parts that this node holds into a directory. Other nodes that hold the same parts may share that
// directory.
//
// run_disk_job() calls this code. It blocks, and uses a thread for each part, up to 16. Each part has one responsible
// node (write_claim.hpp). The other nodes wait for that node and take over if it dies. Meanwhile they help by writing
// stripes of a replicated part (striped_file.hpp). The process may be killed at any time.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "run/snapshots/disk_job.hpp"

namespace ddl::run {

inline constexpr int kOtherWritersFailed = -1;
// A part was written in place, but the marker file that says it is unfinished could not be removed.
inline constexpr int kMarkStays = -2;

// Returns 0 when all parts are complete, and otherwise an errno, kOtherWritersFailed or kMarkStays. The caller must
// sync the directory. `on_progress` is called on the caller's thread, about ten times a second, with the number of
// bytes that any node has written.
[[nodiscard]] int write_parts(const std::string& directory, const std::vector<DiskJob::Part>& parts,
                              const std::function<void(std::uint64_t)>& on_progress, std::uint64_t agent = 0);

}  // namespace ddl::run
