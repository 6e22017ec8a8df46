#include "plan/supervision_derivation.hpp"

#include <algorithm>
#include <csignal>

#include "base/text.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

namespace {

using std::chrono_literals::operator""s;

constexpr double kLongestPause = 86'400;
constexpr char kDefaultSignals[] = "SIGTERM,SIGINT,SIGHUP,SIGQUIT";

Result<Duration> parse_grace(std::string_view text) {
    return parse_duration(text, 0, kLongestGraceSeconds);
}

Result<Duration> parse_pause(std::string_view text) {
    return parse_duration(text, 0, kLongestPause);
}

Result<CrashStacks> parse_crash_stacks(std::string_view text) {
    if (text != "auto" && text != "trace" && text != "off") {
        return fail(quoted(text) + " is not auto, trace or off");
    }
    return text == "auto" ? CrashStacks::kAuto : text == "trace" ? CrashStacks::kTrace : CrashStacks::kOff;
}

template <class T>
Result<T> parse_setting(std::string_view text, const SettingInfo& info) {
    if constexpr (std::is_same_v<T, bool>) {
        return parse_boolean(text);
    } else if constexpr (std::is_same_v<T, int>) {
        return parse_count(text, static_cast<int>(info.min), static_cast<int>(info.max));
    } else if constexpr (std::is_same_v<T, std::vector<int>>) {
        return text == "none" ? T() : parse_exit_codes(text);
    } else if constexpr (std::is_same_v<T, ScaleUp>) {
        const auto* const found = std::ranges::find(kScaleUpNames, text);
        return found != kScaleUpNames.end() ? Result<T>(static_cast<T>(found - kScaleUpNames.begin()))
                                            : fail(quoted(text) + " is not one of now, at-checkpoint, never");
    } else {
        const Result<Duration> time = parse_duration(text, info.min, info.max);
        return time ? Result<T>(*time) : unexpected(time.error());
    }
}

// The value is "auto", a duration, or both with a comma between them.
void plan_hang_timeout(Asked& asked, const SettingInfo& info, JobSettings& job) {
    const auto parse = [&info, &job](std::string_view text) -> Result<Duration> {
        std::vector<std::string_view> parts = split(text, ',');
        job.auto_hang_timeout = std::erase_if(parts, [](std::string_view part) { return trim(part) == "auto"; }) > 0;
        if (parts.empty()) {
            return Duration::zero();
        }
        return parse_duration(job.auto_hang_timeout && parts.size() == 1 ? trim(parts.front()) : text, info.min,
                              info.max);
    };
    job.hang_timeout = asked.value(flag_named(info.name), Duration::zero(), parse);
}

// The keys of --rdzv-conf are derived with the rendezvous.
void plan_job_settings(Asked& asked, const RendezvousPlan& rendezvous, JobSettings& job) {
    for_each_setting([&]<class T>(T JobSettings::*member, const SettingInfo& info) {
        const auto parse = [&info](std::string_view text) {
            return parse_setting<T>(text, info);
        };
        if (info.key == "hang_timeout_ns") {
            plan_hang_timeout(asked, info, job);
        } else if (!info.default_text.empty()) {
            job.*member = asked.value(flag_named(info.name), *parse(info.default_text), parse);
        }
    });
    const RestartBudget budget = asked.value(Flag::kMaxRestarts, RestartBudget{}, parse_restart_budget);
    job.max_restarts = budget.restarts;
    job.restart_window = budget.window;
    job.auto_failure_limit = !asked.given(flag_named("--node-failure-limit"));
    job.auto_backoff = !asked.given(flag_named("--restart-backoff")) && job.crash_loop_window == Duration::zero();
    if (job.auto_backoff && !asked.given(flag_named("--crash-loop-window"))) {
        constexpr auto kWindowAfterPauses = std::chrono::seconds(5);
        job.crash_loop_window = kWindowAfterPauses;
    }
    const bool is_default = rendezvous.nodes_are_replaced && !asked.given(Flag::kMaxRestarts);
    job.free_node_loss = asked.given(Flag::kFreeNodeLoss) ? asked.on(Flag::kFreeNodeLoss) : is_default;
    const bool may_grow = rendezvous.kind == Rendezvous::kDynamic || rendezvous.kind == Rendezvous::kEtcd;
    if (rendezvous.max_nodes - rendezvous.max_nodes % job.node_multiple < rendezvous.min_nodes) {
        const std::string multiple = std::to_string(job.node_multiple);
        const std::string from =
            rendezvous.min_nodes < rendezvous.max_nodes ? std::to_string(rendezvous.min_nodes) + ":" : "";
        asked.refuse("--node-multiple " + multiple + ": --nnodes " + from + std::to_string(rendezvous.max_nodes) +
                     " allows no multiple of " + multiple + "; change one of the two");
    }
    if (!may_grow) {
        asked.note_no_effect(Flag::kScaleUp);
    }
    if (!may_grow || job.scale_up != ScaleUp::kAtCheckpoint) {
        asked.note_no_effect(Flag::kScaleUpDeadline);
    }
}

void plan_hooks(Asked& asked, Supervision& supervision) {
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
    supervision.waits_for_saves = !asked.given(Flag::kRestartGrace);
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
    supervision.uses_early_warning = !asked.given(Flag::kShutdownTimeout) && inherited.value.empty();
    // Unpinning 243 GB of host memory has been measured at 26 s, so 2 TB take about four minutes.
    supervision.teardown_timeout = asked.value(Flag::kTeardownTimeout, Duration(600s), [](std::string_view text) {
        return parse_duration(text, 1, kLongestPause);
    });
}

void plan_end(Asked& asked, const HostFacts& host, Supervision& supervision) {
    supervision.end_notice = asked.value(Flag::kEndNotice, Duration(120s), parse_pause);
    supervision.ends_at = time_limit_of(host);
}

// Signals that mean nothing to a launcher, but would end it: schedulers send them to warn a program (sbatch
// --signal=USR1@90, qsub -notify, LSF's limits).
void pass_on_by_default(Supervision& supervision, bool is_under_slurm) {
    constexpr int kLastSignal = 64;
    std::vector<int> warnings = {SIGUSR1, SIGUSR2, SIGXCPU};
    if (is_under_slurm) {  // Scripts choose SIGURG as the advance signal because it ends no process.
        warnings.push_back(SIGURG);
    }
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

// torchrun only warns about a name that it does not know.
std::vector<int> stopping_signals(Asked& asked) {
    const std::string text = asked.text(Flag::kSignalsToHandle);
    std::vector<std::string> known;
    for (const std::string_view name : split(text, ',')) {
        if (parse_signals(name)) {
            known.emplace_back(name);
        } else {
            asked.note_no_effect(Flag::kSignalsToHandle, quoted(name));
        }
    }
    return parse_signals(known.empty() ? kDefaultSignals : join(known, ",")).value_or(std::vector<int>());
}

void plan_signals(Asked& asked, LaunchPlan& plan) {
    Supervision& supervision = plan.supervision;
    supervision.signals = stopping_signals(asked);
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
    pass_on_by_default(supervision, plan.platform.is_slurm);
    const bool given = asked.given(Flag::kSignalsToHandle);
    if (plan.worker_variables == WorkerVariables::kTorchrun) {
        plan.fixed_environment.push_back({"TORCHELASTIC_SIGNALS_TO_HANDLE",
                                          given ? asked.text(Flag::kSignalsToHandle) : kDefaultSignals,
                                          given ? asked.origin(Flag::kSignalsToHandle) : "default"});
    }
}

Result<std::string> parse_resume(std::string_view text) {
    if (text == "auto" || text == "never" || text == "latest") {
        return std::string(text);
    }
    const std::optional<std::int64_t> step = parse_integer(text);
    if (!step || *step < 0) {
        return fail(
            quoted(text) +
            " is not auto, never, latest or the number of a step; the program's own --resume goes behind its name");
    }
    return std::to_string(*step);
}

Result<std::string> parse_name(std::string_view text) {
    constexpr std::size_t kMaxNameBytes = 200;
    if (text.empty() || text.size() > kMaxNameBytes || printable(text) != text) {
        return fail("a training's name must have 1 to 200 bytes, and no control character");
    }
    return std::string(text);
}

// The library in the workers does what these flags ask for.
void plan_resume_flags(Asked& asked, LaunchPlan& plan) {
    if (const std::string resume = asked.value(Flag::kResume, std::string("auto"), parse_resume); resume != "auto") {
        plan.fixed_environment.push_back({"DDLAUNCH_RESUME", resume, asked.origin(Flag::kResume)});
        plan.chooses_snapshot = true;
    }
    if (const std::string name = asked.value(Flag::kName, std::string(), parse_name); !name.empty()) {
        plan.fixed_environment.push_back({"DDLAUNCH_NAME", name, asked.origin(Flag::kName)});
    }
    if (asked.on(Flag::kAllowInexact)) {
        plan.fixed_environment.push_back({"DDLAUNCH_ALLOW_INEXACT", "1", asked.origin(Flag::kAllowInexact)});
    }
    if (asked.on(Flag::kStrict)) {
        plan.fixed_environment.push_back({"DDLAUNCH_STRICT", "1", asked.origin(Flag::kStrict)});
    }
}

}  // namespace

// Only newer releases of Slurm tell; an end that cannot be read is no reason not to start.
std::optional<Duration> time_limit_of(const HostFacts& host) {
    constexpr double kLatest = 8e9;  // as nanoseconds that fits
    const Result<Duration> end = parse_duration(lookup(host.environment, "SLURM_JOB_END_TIME").value, 1, kLatest);
    return end ? std::optional(*end) : std::nullopt;
}

void derive_supervision(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    plan_job_settings(asked, plan.rendezvous, plan.job);
    plan_hooks(asked, plan.supervision);
    plan_graces(asked, host, plan);
    plan_end(asked, host, plan.supervision);
    plan_signals(asked, plan);
    plan_resume_flags(asked, plan);
    plan.supervision.signal_ranks_only = asked.on(Flag::kSignalRanksOnly);
    plan.supervision.keep_children = asked.on(Flag::kKeepChildren);
    plan.supervision.crash_stacks = asked.value(Flag::kCrashStacks, CrashStacks::kAuto, parse_crash_stacks);
    if (plan.supervision.crash_stacks == CrashStacks::kTrace) {
        plan.preload = {false, ""};  // a worker is traced from its exec
    }
}

}  // namespace ddl::plan
