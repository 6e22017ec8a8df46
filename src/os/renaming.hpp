// Tells a file system without rename, such as a mount of S3, from one that has failed.
//
// For those who write a file under a temporary name, after that has gone wrong. Such a mount may refuse earlier than at
// the rename, because it also takes only sequential writes and none after a sync.
#pragma once

#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <string>

namespace ddl::os {

// Removes the closed file. False: it could not have been renamed.
[[nodiscard]] inline bool discard_and_probe_rename(const std::string& unfinished) {
    const std::string other = unfinished + ".partial";
    const int error = std::rename(unfinished.c_str(), other.c_str()) == 0 ? 0 : errno;
    ::unlink((error == 0 ? other : unfinished).c_str());
    return error != ENOSYS && error != EOPNOTSUPP && error != EPERM && error != EXDEV;
}

}  // namespace ddl::os
