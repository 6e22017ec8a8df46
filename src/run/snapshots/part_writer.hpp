// Writes held parts into a directory that other holders of the same parts may share, or not.
//
// Called by run_disk_job(). Blocks, and uses a thread for each part, up to 16. Each part has one responsible node
// (write_claim.hpp). The others wait for it, take over if it dies, and write stripes of a replicated part meanwhile
// (striped_file.hpp). The process may be killed at any time.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "run/snapshots/disk_job.hpp"

namespace ddl::run {

inline constexpr int kOtherWritersFailed = -1;
inline constexpr int kMarkStays = -2;  // a part that was written in place still counts as unfinished

// Returns 0 when all parts are complete, else errno or one of these constants. The caller syncs the directory.
// `on_progress` is called on the caller's thread, about ten times a second, with the bytes that any node has written.
[[nodiscard]] int write_parts(const std::string& directory, const std::vector<DiskJob::Part>& parts,
                              const std::function<void(std::uint64_t)>& on_progress, std::uint64_t agent = 0);

}  // namespace ddl::run
