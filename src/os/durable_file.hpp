// Writes a file that counts only once it is complete and durable: a checkpoint, a snapshot's part, a training's record.
//
// The file gets its name after fsync. A file system without rename, such as a mount of S3, takes it under its final
// name, beside an empty mark that is removed at the end. All calls block, and return 0 or errno.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "os/fd.hpp"

namespace ddl::os {

inline constexpr std::string_view kInPlaceMark = ".begun.partial";  // follows the name of a file written in place

class DurableWriter {
public:
    // Writes the whole content. With `in_order` it must neither seek nor sync. It may be called twice,
    // unless it returns ECANCELED.
    using Fill = std::function<int(int file, bool in_order)>;

    // Finds out with an empty file whether `path` can be renamed into place. Otherwise the first write() finds out.
    void probe_rename(const std::string& path);
    // A writer that is killed leaves files whose names begin with `path` and a dot, and end with ".partial".
    // If the file system removes no files, the call succeeds but leaves the kInPlaceMark file. A caller must check
    // for that mark if its readers skip marked files.
    [[nodiscard]] int write(const std::string& path, const Fill& fill);

private:
    bool can_rename_ = true;
};

[[nodiscard]] int sync_and_close(Fd file);
// For files that need not be durable. `flags` are added to O_WRONLY. File servers may report an error only at close().
[[nodiscard]] int write_and_close(const std::string& path, int flags, std::string_view bytes);
[[nodiscard]] bool is_absent(const std::string& path);   // false also if the file system cannot tell
[[nodiscard]] int remove_file(const std::string& path);  // a missing file is no error

// Makes the names in a directory durable, if the file system has a call for that.
[[nodiscard]] int sync_directory(const std::string& path);

struct ByteRange {
    std::uint64_t begin = 0;
    std::uint64_t end = 0;
};

// Copies a range, in order, to the same place in `to`, and keeps only a few MiB of it in the page cache. It does not
// sync. `on_piece` gets the size of each piece, and returns false to stop with ECANCELED. ENODATA: `from` is too short.
[[nodiscard]] int copy_uncached(int from, int to, ByteRange range, const std::function<bool(std::uint64_t)>& on_piece);

}  // namespace ddl::os
