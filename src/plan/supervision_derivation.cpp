#include "plan/supervision_derivation.hpp"

#include <algorithm>
#include <csignal>

#include "plan/flags/grammar.hpp"

namespace ddl::plan {

namespace {

using std::chrono_literals::operator""s;

constexpr double kLongestGrace = 7 * 86'400;
constexpr double kLongestPause = 86'400;
constexpr char kDefaultSignals[] = "SIGTERM,SIGINT,SIGHUP,SIGQUIT";

Result<Duration> parse_grace(std::string_view text) {
    return parse_duration(text, 0, kLongestGrace);
}

Result<Duration> parse_pause(std::string_view text) {
    return parse_duration(text, 0, kLongestPause);
}

void plan_restarts(Asked& asked, LaunchPlan& plan) {
    Supervision& supervision = plan.supervision;
    const RestartBudget budget = asked.value(Flag::kMaxRestarts, RestartBudget{}, parse_restart_budget);
    supervision.max_restarts = budget.restarts;
    supervision.restart_window = budget.window;
    supervision.no_restart_codes = asked.value(Flag::kNoRestartExitCodes, std::vector<int>(), parse_exit_codes);
    const bool is_default = plan.rendezvous.nodes_are_replaced && !asked.given(Flag::kMaxRestarts);
    supervision.free_node_loss = asked.given(Flag::kFreeNodeLoss) ? asked.on(Flag::kFreeNodeLoss) : is_default;
    supervision.restart_backoff = asked.value(Flag::kRestartBackoff, Duration(0s), parse_pause);
    supervision.crash_loop_window = asked.value(Flag::kCrashLoopWindow, Duration(5s), parse_pause);
}

void plan_sick_nodes(Asked& asked, Supervision& supervision) {
    const auto parse_limit = [](std::string_view text) {
        return parse_count(text, 0, 1'000'000);
    };
    supervision.same_error_limit = asked.value(Flag::kSameErrorLimit, 0, parse_limit);
    supervision.node_failure_limit = asked.value(Flag::kNodeFailureLimit, 3, parse_limit);
    supervision.shrink_on_sick_node = asked.on(Flag::kShrinkOnSickNode);
    supervision.node_check = asked.text(Flag::kNodeCheck);
    supervision.on_node_excluded = asked.text(Flag::kOnNodeExcluded);
    supervision.on_job_end = asked.text(Flag::kOnJobEnd);
    supervision.hook_timeout = asked.value(Flag::kHookTimeout, Duration(60s), [](std::string_view text) {
        return parse_duration(text, 0.1, kLongestPause);
    });
}

void plan_graces(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    Supervision& supervision = plan.supervision;
    supervision.restart_grace = asked.value(Flag::kRestartGrace, Duration(2s), parse_grace);
    Duration shutdown = plan.platform.shutdown_timeout > 0s ? plan.platform.shutdown_timeout : 30s;
    const Lookup inherited = lookup(host.environment, "TORCH_ELASTIC_SHUTDOWN_TIMEOUT");
    if (!asked.given(Flag::kShutdownTimeout) && !inherited.value.empty()) {
        const Result<Duration> value = parse_grace(inherited.value);
        if (!value) {
            asked.refuse("TORCH_ELASTIC_SHUTDOWN_TIMEOUT: " + value.error().message);
        }
        shutdown = value.value_or(shutdown);
    }
    supervision.shutdown_timeout = asked.value(Flag::kShutdownTimeout, shutdown, parse_grace);
}

// Only newer releases of Slurm tell; an end that cannot be read is no reason not to start.
void plan_end(Asked& asked, const HostFacts& host, Supervision& supervision) {
    supervision.end_notice = asked.value(Flag::kEndNotice, Duration(120s), parse_pause);
    const Lookup end = lookup(host.environment, "SLURM_JOB_END_TIME");
    constexpr double kLatest = 8e9;  // as nanoseconds that fits
    if (const Result<Duration> since_1970 = parse_duration(end.value, 1, kLatest)) {
        supervision.ends_at = *since_1970;
    }
}

// Signals that mean nothing to a launcher, but would end it: schedulers send them to warn a program (sbatch
// --signal=USR1@90, qsub -notify, LSF's limits).
void pass_on_by_default(Supervision& supervision) {
    constexpr int kLastSignal = 64;
    std::vector<int> warnings = {SIGUSR1, SIGUSR2, SIGXCPU};
    for (int number = SIGRTMIN; number <= kLastSignal; ++number) {
        warnings.push_back(number);
    }
    std::vector<int>& forwarded = supervision.forward_signals;
    for (const int number : warnings) {
        const auto has = [number](const std::vector<int>& numbers) {
            return std::find(numbers.begin(), numbers.end(), number) != numbers.end();
        };
        if (!has(supervision.signals) && !has(forwarded)) {
            forwarded.push_back(number);
        }
    }
}

void plan_signals(Asked& asked, LaunchPlan& plan) {
    Supervision& supervision = plan.supervision;
    supervision.signals = asked.value(Flag::kSignalsToHandle, *parse_signals(kDefaultSignals), parse_signals);
    supervision.forward_signals = asked.value(
        Flag::kForwardSignals, std::vector<int>(),
        [&supervision](std::string_view text) { return parse_forwarded_signals(text, supervision.signals); });
    if (plan.platform.stop == PlatformStop::kUsr2) {
        const bool is_typed = std::ranges::count(supervision.forward_signals, SIGUSR2) > 0 ||
                              std::ranges::count(supervision.signals, SIGUSR2) > 0;
        if (is_typed) {
            plan.platform.stop = PlatformStop::kTerm;
        } else {
            supervision.signals.push_back(SIGUSR2);
        }
    }
    pass_on_by_default(supervision);
    const bool given = asked.given(Flag::kSignalsToHandle);
    if (plan.worker_variables == WorkerVariables::kTorchrun) {
        plan.fixed_environment.push_back({"TORCHELASTIC_SIGNALS_TO_HANDLE",
                                          given ? asked.text(Flag::kSignalsToHandle) : kDefaultSignals,
                                          given ? asked.origin(Flag::kSignalsToHandle) : "default"});
    }
}

}  // namespace

void derive_supervision(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    plan_restarts(asked, plan);
    plan_sick_nodes(asked, plan.supervision);
    plan_graces(asked, host, plan);
    plan_end(asked, host, plan.supervision);
    plan_signals(asked, plan);
    plan.supervision.signal_ranks_only = asked.on(Flag::kSignalRanksOnly);
    plan.supervision.keep_children = asked.on(Flag::kKeepChildren);
    plan.supervision.hang_timeout = asked.value(Flag::kHangTimeout, Duration(0s), parse_grace);
}

}  // namespace ddl::plan
