// Gives a job's only worker its own process group while it shares the launcher's terminal. A `kill 0` in the worker
// then does not hit the launcher, and /dev/tty still works.
//
// Workers owns this object while that worker runs. A terminal has only one foreground group, so two helper processes,
// one in the launcher's group and one in the worker's, make both groups act as one job of the shell. Each helper takes
// the terminal when a member of its group needs it, and forwards the terminal's signals to the other group.
#pragma once

#include <memory>

#include "run/children/children.hpp"

namespace ddl::run {

class TerminalGroup {
public:
    // Creates the group and its helpers. Standard input must be the terminal. SIGTTIN and SIGTTOU are blocked
    // permanently in the calling thread, so that the agent can write to the terminal while the worker's group is in the
    // foreground.
    [[nodiscard]] static Result<std::unique_ptr<TerminalGroup>> open(Children& children);
    ~TerminalGroup();  // Returns the terminal to the launcher's group. Blocks for up to 1 s.

    // Returns the id of the worker's process group. It equals the pid of that group's helper, so it is also the sender
    // of the signals that are forwarded to the agent.
    [[nodiscard]] pid_t id() const {
        return with_worker_.process->pid();
    }

private:
    Helper with_worker_;
    Helper with_launcher_;
};

}  // namespace ddl::run
