// Removes the log folders that earlier agents of this node have left in the same job, to enforce --keep-logs.
//
// This code runs in the helper process for files (file_process.hpp), because the disk may hang. log_files.hpp describes
// the layout of the folders.
#pragma once

#include <cstddef>
#include <string>

namespace ddl::run {

// Removes this node's log folders of the rounds before `own_folder`, which is this agent's first log folder. The
// folders of the last `kept` of those rounds stay, as does any folder in which a process has a file open.
void remove_earlier_rounds(const std::string& own_folder, std::size_t kept);

}  // namespace ddl::run
