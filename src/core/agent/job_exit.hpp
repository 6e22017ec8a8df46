// Decides how a node reports the end of its job: the exit code, the reason, and who prints what.
//
// Called by run::Driver for a Report. Nodes that share a console print one report between them. Pure.
#pragma once

#include "core/agent/agent_events.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::core {

struct ExitContext {
    bool has_starter = false;
    bool is_over_elsewhere = false;  // the starter says that the job has ended without this node
    std::string order_to_leave{};    // the reason that `ddlaunch stop` or `drain` gave; empty: there was none
    bool is_stopped_by_command = false;
};

// `ddlaunch stop` and `drain` count too, because they act like SIGTERM.
[[nodiscard]] bool is_stopped_by_signal(const wire::JobOver& over);

struct JobExit {
    enum class Output : std::uint8_t { kNothing, kReport, kReportToStarter, kOneLine, kAccount };

    int code = 0;
    std::string why;
    Output output = Output::kNothing;
    std::string stopped_by{};  // as in the result file: "command", "signal", or empty
};

[[nodiscard]] JobExit decide_exit(const plan::LaunchPlan& plan, const Report& report, const ExitContext& context);

// --exit-code=class: 0 success, 65 worth another try, 67 not, 2 usage.
[[nodiscard]] int exit_code_class(const wire::JobOver& over);

// --exit-code=pod: 128 and above only where a new pod can help, since PyTorchJob retries exactly these.
[[nodiscard]] int exit_code_of_pod(const wire::JobOver& over, bool stopped_on_purpose);

}  // namespace ddl::core
