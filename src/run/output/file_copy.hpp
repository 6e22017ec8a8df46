// Copies a pipe into a file until the pipe ends, whatever the file's disk does.
//
// Runs in the file process, one thread for each file: a hung one holds up no other. While the file takes nothing (disk
// full, no permission, no folder) up to kKeptBytes wait and later lines are left out (run/output/gap_queue.hpp); it is
// tried again every half second, then a mark tells of the gap and the copy goes on.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "os/fd.hpp"
#include "run/output/gap_queue.hpp"

namespace ddl::run {

struct FileCopy {
    static constexpr std::size_t kKeptBytes = 256 * 1024;

    os::Fd pipe;
    os::Fd file;       // none: `path` is opened, with its folders, and appended to
    std::string path;  // absolute, or from where the agent was started
    MarkStyle style = MarkStyle::kText;

    std::function<void(int error, const std::string& free_bytes)> trouble;
    std::function<void(std::uint64_t missing)> goes_on;
    std::function<void()> progress;  // bytes have been written
};

// Blocks until the pipe has ended and all of it is written, or cannot be: then the errno of the last try.
int copy_to_file(FileCopy copy);

// Makes the folder and opens the file for appending. 0 or an errno.
[[nodiscard]] int open_log(const std::string& path, os::Fd& file);

}  // namespace ddl::run
