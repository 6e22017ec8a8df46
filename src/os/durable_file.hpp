// Writes a file that readers must not use before it is complete and durable, such as a checkpoint or part of a
// snapshot.
//
// The file is written under a temporary name, and renamed after fsync. On a file system without rename, such as a mount
// of S3, it is written under its final name, and an empty marker file exists beside it until it is complete. All calls
// block, and return 0 or an errno.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "os/fd.hpp"

namespace ddl::os {

// A file that is written in place, without a rename, has a marker whose name is the file's name plus this suffix.
inline constexpr std::string_view kInPlaceMark = ".begun.partial";

class DurableWriter {
public:
    // A callback that writes the whole content to `file`, and returns 0 or an errno. If `in_order` is true, it must
    // neither seek nor sync. It may be called a second time, unless it returns ECANCELED.
    using Fill = std::function<int(int file, bool in_order)>;

    // Tests with an empty file whether the file system of `path` supports rename. Without this call, the first write()
    // finds that out.
    void probe_rename(const std::string& path);
    // Writes the file `path` with the content from `fill`. If the process is killed meanwhile, it leaves files whose
    // names begin with `path` and a dot, and end with ".partial". If the file system cannot remove files, the call
    // succeeds but leaves the kInPlaceMark file. A caller must check for that marker if its readers skip marked files.
    [[nodiscard]] int write(const std::string& path, const Fill& fill);

private:
    bool can_rename_ = true;
};

[[nodiscard]] int sync_and_close(Fd file);
// Writes `bytes` to a file that need not be durable. `flags` are added to O_WRONLY. The result of close() is checked,
// because file servers may report an error only then.
[[nodiscard]] int write_and_close(const std::string& path, int flags, std::string_view bytes);
[[nodiscard]] bool is_absent(const std::string& path);   // false also if the file system cannot tell
[[nodiscard]] int remove_file(const std::string& path);  // a missing file is no error

// Makes the names in a directory durable, if the file system has a call for that.
[[nodiscard]] int sync_directory(const std::string& path);

struct ByteRange {
    std::uint64_t begin = 0;
    std::uint64_t end = 0;
};

// Copies a byte range of `from` sequentially to the same offsets in `to`, and keeps only a few MiB of the copy in the
// page cache. It does not call fsync. `on_piece` gets the size of each copied piece, and may return false to stop the
// copy with ECANCELED. Returns ENODATA if `from` is too short.
[[nodiscard]] int copy_uncached(int from, int to, ByteRange range, const std::function<bool(std::uint64_t)>& on_piece);

}  // namespace ddl::os
