// Notes when a worker begins to die. The kernel reports only the end, which a GPU or a core dump puts off for minutes.
//
// One for each worker, owned by Workers, which calls look() a few times a second. It reads only /proc/PID/stat and
// status, which need no lock of the process's memory.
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
    // Before the worker is signalled: how the program that it wraps is ending, if that has been dying of a failure.
    [[nodiscard]] std::optional<os::ExitStatus> failure_of_wrapped(pid_t worker) const;
    // For a worker that has just been reaped.
    [[nodiscard]] Duration time_dying(os::ExitStatus status) const;

private:
    Instant alive_at_{};
    std::optional<Instant> dying_at_;
    pid_t program_ = 0;  // that was dying then: the worker, or what it wraps
};

}  // namespace ddl::run
