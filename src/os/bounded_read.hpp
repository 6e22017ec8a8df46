// Reads another process's memory, memory map, arguments or environment, and gives up if the read blocks.
//
// These files in /proc wait for the lock of that process's memory map, which a driver or a file system may hold
// forever. So the read runs in a separate thread, which is abandoned once it has slept for 100 ms without a break.
// While that thread is stuck, further reads of the same process fail at once, and reads of other processes get only 10
// ms. A thread that merely waits for a CPU is given up to 2 s.
#pragma once

#include <sys/types.h>

#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

namespace ddl::os {

// Runs `read` in a separate thread, and returns false if it has not finished in time. It may then still run later, so
// it must own everything that it touches.
[[nodiscard]] bool run_bounded(pid_t pid, std::function<void()> read);

template <class Read>
[[nodiscard]] std::optional<std::invoke_result_t<Read, pid_t>> bounded_read(pid_t pid, Read read) {
    auto result = std::make_shared<std::optional<std::invoke_result_t<Read, pid_t>>>();
    const bool has_ended = run_bounded(pid, [result, read, pid] { result->emplace(read(pid)); });
    return has_ended ? std::move(*result) : std::nullopt;
}

}  // namespace ddl::os
