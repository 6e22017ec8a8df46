// Lets the first agent of a group of Slurm tasks follow the other tasks' workers, whose snapshots it keeps.
//
// What becomes of a snapshot depends on how the workers that used it have ended. So each other agent reports the start
// and the end of its worker, and holds a connection in between. The first agent must stay until none is left. Driver
// owns this object, which does nothing unless the plan has a `snapshot_socket`.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "core/agent/agent_events.hpp"
#include "net/timer.hpp"
#include "os/fd.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

class TaskLink {
public:
    struct Callbacks {
        // Gets the starts and ends of the other tasks' workers. Their local rank is their place in the group.
        std::function<void(const core::AgentEvent&)> on_worker_event;
        std::function<void()> on_all_ended;
    };

    TaskLink(net::Loop& loop, const plan::LaunchPlan& plan, Callbacks callbacks);

    [[nodiscard]] bool is_first_of_group() const;
    [[nodiscard]] Result<void> listen();
    [[nodiscard]] bool have_others_workers() const;
    // Stops waiting for the other tasks' workers after a few seconds, so that a stuck one cannot delay the last write.
    void limit_wait();
    // Tells the first agent if the event is the start or the end of this agent's worker. After a success, it waits up
    // to a second until that agent has dealt with the end, because the job's verdict may follow at once.
    void report(const core::AgentEvent& event);
    // Blocks until the first agent has exited, or until `signals` is readable and `hurry` returns true. With
    // --kill-on-bad-exit, this task's exit would make Slurm kill that agent while it writes the group's snapshot.
    void await_first_agent(int signals, const std::function<bool()>& hurry) const;

private:
    struct Connection {
        os::Fd fd;
        std::unique_ptr<net::Watch> watch;
        bool has_worker = false;
    };

    void accept();
    void read(int fd);

    net::Loop& loop_;
    const plan::LaunchPlan& plan_;
    Callbacks callbacks_;
    std::string name_;
    Connection listener_;
    std::map<int, Connection> connections_;
    os::Fd while_worker_runs_;
    net::Timer wait_limit_;
};

}  // namespace ddl::run
