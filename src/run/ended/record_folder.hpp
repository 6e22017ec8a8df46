// Reads and writes the folder with the records of a user's last hundred launches. Many machines may share the folder.
//
// Each launch has its own file, named after the time of its last change, so writers need no lock. A home directory may
// hang, so only helper processes call the functions that touch files. Those functions never report an error.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace ddl::run {

// Returns the folder's path without doing I/O. It is empty if neither XDG_STATE_HOME nor HOME is an absolute path.
[[nodiscard]] std::string record_folder(const std::vector<std::string>& environment);

// Replaces the record at `path` with `text`, or creates a record if `path` is empty. Then removes the oldest records
// beyond the limit. Returns the record's new path.
[[nodiscard]] std::string store_job_record(const std::string& folder, const std::string& path, std::string_view text);

// Returns the text of every record, newest first. An unreadable file gives an empty text.
[[nodiscard]] std::vector<std::string> load_job_records(const std::string& folder);

}  // namespace ddl::run
