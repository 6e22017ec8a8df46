// Stops threads with ptrace for a moment, and with --crash-stacks=trace follows whole workers to record their crashes.
//
// Owned by the stack reader, which has one thread, SIGCHLD blocked and no children. The only user of ptrace. A thread
// that is not followed is let go at once, so that debuggers can attach.
#pragma once

#include <sys/types.h>

#include <functional>
#include <map>
#include <set>

#include "base/time.hpp"
#include "stacks/registers.hpp"

namespace ddl::stacks {

class TracedThreads {
public:
    // Calls `visit` while the thread is stopped. Returns 0, or an errno: ETIMEDOUT if it has not stopped in time.
    [[nodiscard]] int while_stopped(pid_t thread, Duration limit, const std::function<void(const Registers&)>& visit);
    // Follows a process that has one thread, and all that it starts. `record`: the agent's descriptor. Returns as
    // above.
    [[nodiscard]] int follow(pid_t pid, int record);
    // Resumes the threads that have stopped meanwhile. True: call again soon, even without a SIGCHLD.
    bool handle_events();

private:
    void resume(pid_t thread, int status);
    void record_crash(pid_t thread, int signal) const;

    std::map<pid_t, int> records_;  // by worker
    std::set<pid_t> suspended_;     // followed threads that were let go, so that they show as stopped
};

}  // namespace ddl::stacks
