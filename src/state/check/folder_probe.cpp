#include "state/check/folder_probe.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

#include "state/engine/refusal.hpp"

namespace ddl::state {

void refuse_unwritable_folder(const std::string& directory) {
    int error = ENOENT;
    for (std::filesystem::path path = directory; error == ENOENT && path.has_relative_path();
         path = path.parent_path()) {
        // The trailing "." makes the call fail if the path is a file.
        error = ::faccessat(AT_FDCWD, (path / ".").c_str(), W_OK | X_OK, AT_EACCESS) == 0 ? 0 : errno;
    }
    if (error == ENOENT) {
        error = ::faccessat(AT_FDCWD, "/", W_OK, AT_EACCESS) == 0 ? 0 : errno;
    }
    if (error == EROFS || error == EACCES || error == ENOTDIR) {
        refuse_or_warn({.what = "the folder " + directory + " cannot be written",
                        .why = std::generic_category().message(error),
                        .outcome = "a stop would lose the training",
                        .remedy = "give the training a folder that all nodes can write to"});
    }
}

}  // namespace ddl::state
