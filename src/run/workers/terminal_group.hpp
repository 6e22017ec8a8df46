// The process group of a job's only worker on a terminal. `kill 0` stays within it, and /dev/tty still works.
//
// Owned by Workers while that worker runs. A terminal serves one group at a time, so a helper process in the launcher's
// group and one in the worker's make the two act as one job of the shell. Each takes the terminal when a member of its
// group needs it, and passes the terminal's signals on to the other group.
#pragma once

#include <memory>

#include "run/children/children.hpp"

namespace ddl::run {

class TerminalGroup {
public:
    // The terminal is standard input. From now on it does not stop this thread for want of the foreground.
    [[nodiscard]] static Result<std::unique_ptr<TerminalGroup>> open(Children& children);
    ~TerminalGroup();  // returns the terminal to the launcher's group

    [[nodiscard]] pid_t id() const {  // also the pid that sends us the signals which the group has had
        return with_worker_.process->pid();
    }

private:
    Helper with_worker_;
    Helper with_launcher_;
};

}  // namespace ddl::run
