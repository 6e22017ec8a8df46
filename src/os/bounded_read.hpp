// Reads of another process's memory, map, arguments or environment, which the caller gives up on if they block.
//
// These files of /proc wait for the lock of that process's memory map, and a driver or a file system may hold it for
// ever. So a thread reads, and is left behind once it has slept for 100 ms in a row. While it sleeps, further reads of
// that process fail at once, and those of other processes get 10 ms. A thread that only lacks a CPU is waited for.
#pragma once

#include <sys/types.h>

#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

namespace ddl::os {

// False: `read` has not ended, and may go on later. So it must own all that it touches.
[[nodiscard]] bool run_bounded(pid_t pid, std::function<void()> read);

template <class Read>
[[nodiscard]] std::optional<std::invoke_result_t<Read, pid_t>> bounded_read(pid_t pid, Read read) {
    auto result = std::make_shared<std::optional<std::invoke_result_t<Read, pid_t>>>();
    const bool has_ended = run_bounded(pid, [result, read, pid] { result->emplace(read(pid)); });
    return has_ended ? std::move(*result) : std::nullopt;
}

}  // namespace ddl::os
