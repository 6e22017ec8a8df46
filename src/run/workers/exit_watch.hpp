// Records when a worker begins to die. The kernel reports only the completed exit, which a GPU driver or a core dump
// can delay for minutes.
//
// Workers owns one ExitWatch for each worker, and calls look() a few times a second. It reads only /proc/PID/stat and
// /proc/PID/status, which do not take the lock on the process's memory.
#pragma once

#include <sys/types.h>

#include <optional>

#include "base/time.hpp"
#include "os/process.hpp"

namespace ddl::run {

class ExitWatch {
public:
    static constexpr auto kLookPause = std::chrono::milliseconds(300);

    void look(pid_t worker);
    // If the worker is a wrapper whose program is already dying of a failure, returns that program's exit status. Call
    // this before the worker is signalled.
    [[nodiscard]] std::optional<os::ExitStatus> failure_of_wrapped(pid_t worker) const;
    // Estimates how long the worker took to die. Call this right after the worker has been reaped.
    [[nodiscard]] Duration time_dying(os::ExitStatus status) const;

private:
    Instant alive_at_{};
    std::optional<Instant> dying_at_;
    // The process that look() checked last: the worker itself, or the program that the worker wraps.
    pid_t program_ = 0;
};

}  // namespace ddl::run
