// Creates and removes a snapshot directory, together with the .gitignore file that keeps snapshots out of Git.
//
// The worker library and the agent's disk helper both call this. The file is written only into a directory that holds
// nothing but ddlaunch's files, and it lists only their names, so it never hides a file of the user. All calls block.
#pragma once

#include <string>
#include <string_view>
#include <system_error>

namespace ddl::os {

inline constexpr std::string_view kIgnoreFile = ".gitignore";

// Creates the directory and its parents if necessary, and returns whether it did. A .gitignore file that cannot be
// written is no error.
bool create_snapshot_directory(const std::string& path, std::error_code& error);

// Removes the directory if it is empty but for ddlaunch's own .gitignore file.
void remove_snapshot_directory_if_empty(const std::string& path);

}  // namespace ddl::os
