// The process that starts agents on many hosts (`ddlaunch --hostfile …`) and stays with them.
//
// Owned by start_hosts(); one HostSession per host. It decides nothing about the job, which the agents settle among
// themselves; it passes on what they print and what the user signals, prints their report of a failure once, and ends
// with their exit code. A host that could not take part (not reached, no ddlaunch there) ends everything. The
// coordinator's agent leaves last: who is silent from then on has lost the job, is told so, and is not waited for.
// Signals: the first and the second (core/agent/stop_signals) are the agents' first and second; with the third this
// process ends without them, which they notice.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "commands/hosts/host_session.hpp"
#include "core/agent/platform_signals.hpp"
#include "core/agent/stop_signals.hpp"
#include "net/loop.hpp"
#include "net/timer.hpp"
#include "os/signals.hpp"
#include "plan/hosts/remote_plan.hpp"
#include "run/output/console.hpp"

namespace ddl::commands {

class Starter {
public:
    Starter(const plan::RemotePlan& plan, os::SignalSource signals, const run::Console& console,
            run::ConsoleOutputs outputs);
    ~Starter();
    Starter(const Starter&) = delete;
    Starter& operator=(const Starter&) = delete;

    // Blocks until every agent has ended, or is given up; returns the process's exit code.
    [[nodiscard]] int run(const std::vector<std::string>& environment);

    // The host that does not know RemotePlan::first_name, which ended everything before it began; else empty.
    [[nodiscard]] const std::string& lacking_host() const {
        return lacking_host_;
    }

private:
    void start_all(const std::vector<std::string>& environment);
    void signal_ready();
    void session_changed(const HostSession& session);
    void complain(const HostSession& session);
    void job_is_over(bool all_have_left);
    void look_for_lost_ones();
    void leave(const std::vector<HostSession*>& silent);
    void end_all(char byte);
    void name_beginners();
    void kill_beginners();
    void give_up();
    void finish_when_all_ended();

    const plan::RemotePlan& plan_;
    os::SignalSource signals_;
    const run::Console& console_;
    run::ConsoleOutputs outputs_;
    HostConsole host_console_;
    net::Loop loop_;
    std::string common_job_;  // what all hosts are told
    std::vector<std::unique_ptr<HostSession>> sessions_;
    std::unique_ptr<net::Watch> signal_watch_;
    std::string lacking_host_;
    std::optional<int> failure_;  // exit code of a job that never began
    net::Timer rest_timer_;       // once it is over: for those that are silent
    net::Timer start_timer_;      // for those that are still being reached
    bool over_ = false;
    bool all_have_left_ = false;
    bool told_ = false;  // they have been told
    core::PlatformSignals platform_signals_{plan_.stop};
    core::StopSignals stop_signals_;
    int stops_ = 0;
};

}  // namespace ddl::commands
