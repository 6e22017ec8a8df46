// Stops threads with ptrace for a moment. With --crash-stacks=trace it also "follows" workers, which means that it
// stays attached to all their threads to record their crashes. No other code uses ptrace.
//
// The stack reader process owns this object. That process has one thread, no children, and SIGCHLD blocked. A thread
// that is not followed is detached at once, so that debuggers can attach to it.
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
    // Stays attached to the single-threaded process `pid`, and to all threads and processes that it starts. `record` is
    // the agent's descriptor of the file for the crash record. Returns 0 or an errno.
    [[nodiscard]] int follow(pid_t pid, int record);
    // Resumes the threads that have stopped meanwhile. Returns true if it must be called again soon, even without a
    // SIGCHLD.
    bool handle_events();

private:
    void resume(pid_t thread, int status);
    void record_crash(pid_t thread, int signal) const;

    std::map<pid_t, int> records_;  // maps each followed worker's pid to the agent's descriptor of its crash record
    // The followed threads that a stop signal has suspended. They are detached meanwhile, so that /proc shows them as
    // stopped and not as traced.
    std::set<pid_t> suspended_;
};

}  // namespace ddl::stacks
