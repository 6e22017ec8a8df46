// Distinguishes a file system that does not support rename, such as a mount of S3, from one that has had an error.
//
// Use this after writing a file under a temporary name has failed. Such a mount may fail even before the rename,
// because it also accepts only sequential writes, and no write after a sync.
#pragma once

#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <string>

namespace ddl::os {

// Tries to rename the closed temporary file `unfinished`, and then removes it. Returns false if the file system does
// not support rename.
[[nodiscard]] inline bool discard_and_probe_rename(const std::string& unfinished) {
    const std::string other = unfinished + ".partial";
    const int error = std::rename(unfinished.c_str(), other.c_str()) == 0 ? 0 : errno;
    ::unlink((error == 0 ? other : unfinished).c_str());
    return error != ENOSYS && error != EOPNOTSUPP && error != EPERM && error != EXDEV;
}

}  // namespace ddl::os
