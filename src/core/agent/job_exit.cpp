#include "core/agent/job_exit.hpp"

#include <algorithm>
#include <csignal>

#include "core/rounds/restart_policy.hpp"

namespace ddl::core {

bool is_stopped_by_signal(const wire::JobOver& over) {
    return over.program_code || (over.origin == wire::ExitOrigin::kLauncher &&
                                 (over.exit_code == kExitStopped || over.exit_code > kExitSignalBase));
}

// A script that reads the codes of --exit-code must see a stop, even if the program has answered the signal with 0.
// Only a script that was written for srun expects that 0. Any other would take it for a finished training.
wire::JobOver with_program_code(const plan::LaunchPlan& plan, wire::JobOver over) {
    const bool is_passed_on = over.program_code && (*over.program_code != 0 || plan.stands_for_srun);
    if (is_passed_on && !plan.exit_code_class && !plan.exit_code_pod) {
        over.exit_code = *over.program_code;
        over.origin = wire::ExitOrigin::kWorker;
    }
    return over;
}

wire::JobOver with_spoilt_weights(const plan::LaunchPlan& plan, wire::JobOver over) {
    const bool is_strict = std::ranges::count(plan.fixed_environment, "DDLAUNCH_STRICT", &plan::Variable::name) > 0;
    if (is_strict && over.exit_code == 0) {
        over.exit_code = kExitDontRetry;
        over.origin = wire::ExitOrigin::kLauncher;
        over.why = "--strict does not accept the training's result";
    }
    return over;
}

JobExit decide_exit(const plan::LaunchPlan& plan, const Report& report, const ExitContext& context) {
    using enum JobExit::Output;
    // With more nodes than this, a node prints no line of its own, because srun already lists the tasks that ended.
    constexpr int kFewNodes = 16;
    const wire::JobOver& over = report.over;
    JobExit exit{plan.exit_code_class ? exit_code_class(over) : with_program_code(plan, over).exit_code, over.why};
    if (plan.exit_code_pod) {
        exit.code = exit_code_of_pod(over, context.is_stopped_by_command);
    }
    const bool by_sigterm = over.origin == wire::ExitOrigin::kLauncher &&
                            (over.exit_code == kExitStopped || over.exit_code == kExitSignalBase + SIGTERM);
    // Report the reason of `ddlaunch stop` or `ddlaunch drain`. They act like SIGTERM, but no signal was really sent.
    if (by_sigterm && !context.order_to_leave.empty()) {
        exit.why = context.order_to_leave;
    }
    if (over.exit_code != 0 && context.is_stopped_by_command) {
        exit.stopped_by = "command";
    } else if (is_stopped_by_signal(over)) {
        exit.stopped_by = "signal";
    }
    if (over.exit_code == 0) {
        exit.output = report.told_elsewhere ? kNothing : kAccount;
    } else if (context.has_starter && !over.without_quorum) {
        exit.output = kReportToStarter;
    } else if (report.told_elsewhere) {
        const bool is_one_of_few = !plan.task && plan.rendezvous.announced_nodes <= kFewNodes;
        exit.output = is_one_of_few && exit.stopped_by.empty() ? kOneLine : kNothing;
    } else if (!context.is_over_elsewhere) {
        exit.output = kReport;
    }
    return exit;
}

int exit_code_class(const wire::JobOver& over) {
    constexpr int kRetry = 65;
    constexpr int kDontRetry = 67;
    if (over.exit_code == 0) {
        return 0;
    }
    if (over.origin == wire::ExitOrigin::kWorker || over.exit_code == kDontRetry) {
        return kDontRetry;
    }
    return over.exit_code == 2 ? 2 : kRetry;
}

int exit_code_of_pod(const wire::JobOver& over, bool stopped_on_purpose) {
    constexpr int kStoppedOnPurpose = 69;
    constexpr int kRetry = kExitSignalBase + kExitTooFewNodes;
    const int code = over.exit_code;
    if (code == 0) {
        return 0;
    }
    if (over.origin == wire::ExitOrigin::kWorker) {
        return code < kExitSignalBase ? code : kExitDontRetry;
    }
    if (stopped_on_purpose) {
        return kStoppedOnPurpose;
    }
    if (code == kExitUsage || code == kExitDontRetry) {
        return code;
    }
    return code == kExitStopped || code > kExitSignalBase ? kExitSignalBase + SIGTERM : kRetry;
}

}  // namespace ddl::core
