// Runs the hook commands that were given with --node-check, --on-node-excluded and --on-job-end.
//
// Driver owns this object. Values reach a command in environment variables and are never inserted into its text. Only
// the node check's result affects the job; if another hook fails, a warning is printed.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "plan/launch_plan.hpp"
#include "run/children/command.hpp"
#include "run/children/guard.hpp"

namespace ddl::run {

class Hooks {
public:
    // `failure` says how the hook failed, as in "exited with code 3: <last line of output>". It is empty on success.
    using Done = std::function<void(const std::string& failure)>;

    Hooks(Children& children, const plan::LaunchPlan& plan, Guard& guard, std::function<std::string()> job_id,
          std::function<void(const std::string&)> warn);

    // Runs the --node-check command, and cancels an earlier check that still runs. `done` may run within this call.
    void check_node(const Done& done);
    void on_node_excluded(const std::string& why);
    // Records how the job ended on this node, for --on-job-end. That hook only starts in finish(), so that the result
    // file exists when it runs.
    void note_end(int exit_code, const std::string& why, bool coordinates);
    // Waits for a running --on-node-excluded hook, then runs --on-job-end and waits for it. Call this after the event
    // loop has stopped. When the descriptor `signals` is readable and `hurry` returns true, the hook is killed.
    void finish(int signals, const std::function<bool()>& hurry);

    [[nodiscard]] bool has_work_left() const;  // Whether finish() has a hook to run or to wait for.

private:
    [[nodiscard]] std::unique_ptr<Command> start(const std::string& command, std::vector<std::string> variables,
                                                 const Done& done);
    [[nodiscard]] Done warning_of(const char* flag) const;

    Children& children_;
    const plan::LaunchPlan& plan_;
    Guard& guard_;
    std::function<std::string()> job_id_;
    std::function<void(const std::string&)> warn_;
    std::unique_ptr<Command> check_;
    std::unique_ptr<Command> exclusion_;
    std::vector<std::string> end_variables_;
};

}  // namespace ddl::run
