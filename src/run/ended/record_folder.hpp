// The folder with the records of a user's last hundred launches, which many machines may share.
//
// Each launch has a file of its own, named after the time of its last change, so writers need no lock. A home directory
// may hang, so only helper processes call the functions that touch files. They never report an error.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace ddl::run {

// Pure. Returns an empty path if neither XDG_STATE_HOME nor HOME is absolute.
[[nodiscard]] std::string record_folder(const std::vector<std::string>& environment);

// Replaces the record at `path`, or makes one if that is empty, and removes the oldest. Returns the record's new path.
[[nodiscard]] std::string store_job_record(const std::string& folder, const std::string& path, std::string_view text);

// The newest comes first. The text of an unreadable file is empty.
[[nodiscard]] std::vector<std::string> load_job_records(const std::string& folder);

}  // namespace ddl::run
