// Finds out whether a Python worker has got past the end of its script, without any code in the worker.
//
// Workers owns one ScriptWatch for each worker, and calls look() a few times a second. A living process shows the end
// of its script in its stack. A crashed process has no stack any more, but it still shows which signals it catches:
// CPython installs a handler for SIGINT when it starts, and removes it when it has run the exit handlers. So a Python
// without that handler was shutting down, unless its script has removed the handler. This code sends no signal.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"

namespace ddl::run {

class ScriptWatch {
public:
    // `traceback_at` is when the worker last printed a traceback. A stack is read only after a new traceback, and while
    // Python lacks its handler for SIGINT.
    void look(pid_t worker, std::optional<Instant> traceback_at);
    // Call this when the worker has ended, and before it is reaped.
    void look_at_zombie(pid_t worker);

    // Whether the worker's program was last seen to tear down its interpreter.
    [[nodiscard]] bool was_finalizing() const {
        return was_finalizing_;
    }
    // Returns how long ago the script was seen to run on after a traceback. It has caught all errors before that.
    [[nodiscard]] std::optional<Duration> time_since_caught_error() const;
    // Whether the shell script in the worker's `command` has no work left after the program that was last seen. This
    // may read the script's file, to which a relative path leads from `directory`.
    [[nodiscard]] bool has_seen_last_program(const std::vector<std::string>& command,
                                             const std::string& directory) const;

private:
    // The process that look() checked last: the worker itself, or the program that the worker wraps.
    pid_t program_ = 0;
    // The kernel's name for that process, which changes at an exec, and the name in its command line.
    std::string command_;
    std::string program_name_;
    // The name of that process, if it is a Python interpreter.
    std::string python_name_;
    bool has_script_removed_handler_ = false;
    bool was_finalizing_ = false;
    Instant traceback_checked_at_{};
    std::optional<Instant> ran_on_at_;
};

// Whether the process is a Python whose script has ended, and in which no thread or child may still train. A script
// may leave the training to those. This reads stacks, which takes milliseconds.
[[nodiscard]] bool is_past_its_script(pid_t program);

}  // namespace ddl::run
