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
    // The terminal is standard input. Blocks SIGTTIN and SIGTTOU in the calling thread for good, so that the agent can
    // write to the terminal while the worker has it.
    [[nodiscard]] static Result<std::unique_ptr<TerminalGroup>> open(Children& children);
    ~TerminalGroup();  // returns the terminal to the launcher's group; blocks for up to 1 s

    // The group's id is the pid of its helper, which is the sender of the signals that are relayed to the agent.
    [[nodiscard]] pid_t id() const {
        return with_worker_.process->pid();
    }

private:
    Helper with_worker_;
    Helper with_launcher_;
};

}  // namespace ddl::run
