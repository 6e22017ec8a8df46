// Finds out, when a training opens, whether its snapshots could be written to disk. Otherwise that would show only when
// the job is stopped, and its work is lost.
//
// The probe creates nothing, and may block on a slow file system.
#pragma once

#include <string>

namespace ddl::state {

// Calls refuse_or_warn() if this node certainly cannot write to `directory`, or create it.
void refuse_unwritable_folder(const std::string& directory);

}  // namespace ddl::state
