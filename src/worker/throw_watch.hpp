// Records where an exception of the training function was thrown, for the crash report in case it ends the process.
//
// run_elastic must catch an exception to learn whether this rank or a peer is at fault, and catching unwinds the stack.
// But the C++ runtime first searches for a handler with the stack intact, and calls each frame's personality routine on
// the way. The frame of call() has a personality routine that copies the return addresses and handles nothing.
// Exceptions that do not reach that frame cost nothing extra, and no function of the runtime is replaced.
#pragma once

#include <functional>

#include "ddlaunch/elastic.hpp"
#include "wire/throw_site.hpp"
#include "worker/process_wide.hpp"

namespace ddl::worker {

// A ThrowWatch must be a local variable of the training thread, because the crash record holds only that thread's
// stack.
class DDL_PROCESS_WIDE ThrowWatch {
public:
    ThrowWatch() noexcept;
    ~ThrowWatch();
    ThrowWatch(const ThrowWatch&) = delete;
    ThrowWatch& operator=(const ThrowWatch&) = delete;

    // Calls `function` and records where any exception from it was thrown. The exception propagates unchanged.
    static void call(const std::function<void(ddlaunch::Round&)>& function, ddlaunch::Round& round);

    // Rethrows the exception that is being handled. If that aborts the process, the report shows the original throw.
    [[noreturn]] void rethrow();

private:
    wire::ThrowSite site_;
};

}  // namespace ddl::worker
