// Runs a site's commands: --node-check, --on-node-excluded and --on-job-end.
//
// Owned by Driver. Facts reach a command as variables, never as part of its text. Only the node check's result matters
// to the job; another command that fails gets a warning.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "os/guard.hpp"
#include "plan/launch_plan.hpp"
#include "run/hook_command.hpp"

namespace ddl::run {

class Hooks {
public:
    Hooks(net::Loop& loop, const plan::LaunchPlan& plan, os::Guard& guard, std::function<std::string()> job_id,
          std::function<void(const std::string&)> warn);

    // A check that still runs is given up. Without --node-check, `done` runs within this call.
    void check_node(const HookCommand::Done& done);
    void on_node_excluded(const std::string& why);
    // This node's part is over. --on-job-end waits for finish(), so that it finds the result file.
    void note_end(int exit_code, const std::string& why, bool coordinates);
    // After the loop has stopped: blocks until all commands have ended, as HookCommand::wait() does.
    void finish(int signals, const std::function<bool()>& hurry);

    [[nodiscard]] std::vector<pid_t> pids() const;

private:
    [[nodiscard]] std::unique_ptr<HookCommand> start(const std::string& command, std::vector<std::string> variables,
                                                     HookCommand::Done done);
    [[nodiscard]] HookCommand::Done warning_of(const char* flag) const;

    net::Loop& loop_;
    const plan::LaunchPlan& plan_;
    os::Guard& guard_;
    std::function<std::string()> job_id_;
    std::function<void(const std::string&)> warn_;
    std::unique_ptr<HookCommand> check_;
    std::unique_ptr<HookCommand> exclusion_;
    std::vector<std::string> end_variables_;
};

}  // namespace ddl::run
