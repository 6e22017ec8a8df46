// Decides how a node reports the end of its job: the exit code, the reason, and who prints what.
//
// run::Driver calls these pure functions when the agent emits its final Report. If several nodes share a console, only
// one of them prints the report.
#pragma once

#include "core/agent/agent_events.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::core {

struct ExitContext {
    bool has_starter = false;
    // Whether the process that started this node (the starter) has said that the job ended without this node.
    bool is_over_elsewhere = false;
    // The reason that `ddlaunch stop` or `ddlaunch drain` gave. It is empty if neither told this node to leave.
    std::string order_to_leave{};
    bool is_stopped_by_command = false;
};

// Whether a signal has ended the job. `ddlaunch stop` and `ddlaunch drain` count too, because they act like SIGTERM.
[[nodiscard]] bool is_stopped_by_signal(const wire::JobOver& over);

// Returns the verdict as reports and the result file show it. After a planned stop, it has the program's own exit code.
[[nodiscard]] wire::JobOver with_program_code(const plan::LaunchPlan& plan, wire::JobOver over);

// Returns the verdict on a job whose weights are not finite at its end. Under --strict, a success becomes exit code 67.
[[nodiscard]] wire::JobOver with_spoilt_weights(const plan::LaunchPlan& plan, wire::JobOver over);

struct JobExit {
    enum class Output : std::uint8_t { kNothing, kReport, kReportToStarter, kOneLine, kAccount };

    int code = 0;
    std::string why;
    Output output = Output::kNothing;
    // What has stopped the job, as the result file names it: "command", "signal", or "" if it was not stopped.
    std::string stopped_by{};
};

[[nodiscard]] JobExit decide_exit(const plan::LaunchPlan& plan, const Report& report, const ExitContext& context);

// Returns the exit code for --exit-code=class: 0 for success, 65 if another try may succeed, 67 if it will not, and 2
// for a usage error.
[[nodiscard]] int exit_code_class(const wire::JobOver& over);

// Returns the exit code for --exit-code=pod. It is 128 or above only if a new pod could help, because Kubeflow's
// PyTorchJob retries exactly those codes.
[[nodiscard]] int exit_code_of_pod(const wire::JobOver& over, bool stopped_on_purpose);

}  // namespace ddl::core
