#include "plan/make_plan.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/message.hpp"
#include "base/path_component.hpp"
#include "base/slurm_step.hpp"
#include "base/text.hpp"
#include "plan/devices/amd_devices.hpp"
#include "plan/devices/binding_derivation.hpp"
#include "plan/devices/device_check.hpp"
#include "plan/first_mistakes.hpp"
#include "plan/flags/asked.hpp"
#include "plan/flags/log_level.hpp"
#include "plan/flags/torchrun_values.hpp"
#include "plan/flags/typed_command.hpp"
#include "plan/flags/typed_variables.hpp"
#include "plan/mpi_variables.hpp"
#include "plan/node_test.hpp"
#include "plan/program/preload.hpp"
#include "plan/program/program_choice.hpp"
#include "plan/program/python_choice.hpp"
#include "plan/quoted.hpp"
#include "plan/rendezvous/rendezvous_derivation.hpp"
#include "plan/schedulers/own_step.hpp"
#include "plan/schedulers/platform_table.hpp"
#include "plan/schedulers/scheduler.hpp"
#include "plan/schedulers/slurm_workers.hpp"
#include "plan/supervision_derivation.hpp"
#include "plan/template_text.hpp"

namespace ddl::plan {

namespace {

void refuse_unavailable(Asked& asked) {
    for (const FlagInfo& entry : flag_table()) {
        // PyTorch's own plug-in writes what --log-dir, --redirects and --tee ask for.
        const bool built_in = entry.flag == Flag::kLogsSpecs && asked.text(entry.flag) == "default";
        if (entry.flag_class == FlagClass::kRefused && asked.given(entry.flag) && !built_in) {
            asked.refuse(entry.flag, std::string(entry.meaning));
        }
        if (entry.flag_class == FlagClass::kHarmless) {
            asked.note_no_effect(entry.flag);
        }
    }
}

// Why no GPU can be counted although there are some; empty: there are none, or they are hidden on purpose.
std::string why_uncounted(const HostFacts& host, const LaunchPlan& plan, const GpuInventory& inventory) {
    if (!inventory.uncounted.empty()) {
        return host.host_name + " has " + inventory.uncounted + ", which ddlaunch cannot count";
    }
    if (inventory.gpus.empty() && !inventory.lost.empty() && !device_variables(host, plan).cuda) {
        return "the driver cannot reach any GPU of " + host.host_name + " (lost? reboot the node)";
    }
    return why_none_is_left(device_variables(host, plan), inventory);
}

// A container's quota is all the processor time that it gets, however many processors it sees.
int usable_cpus(const HostFacts& host) {
    const double quota = host.cpu_quota();
    return quota > 0 && quota < host.cpus ? std::max(1, static_cast<int>(quota)) : host.cpus;
}

Result<int> parse_workers(std::string_view text, const HostFacts& host, int devices, const std::string& uncounted) {
    if ((text == "auto" || text == "gpu") && devices == 0 && !uncounted.empty()) {
        return fail(uncounted + "; give a number, or use cpu to start a worker on each of the " +
                    std::to_string(usable_cpus(host)) + " processors");
    }
    if (text == "auto") {
        return devices > 0 ? devices : usable_cpus(host);
    }
    if (text == "cpu") {
        return usable_cpus(host);
    }
    if (text == "gpu") {
        const std::string_view granted = lookup(host.environment, "SLURM_GPUS_ON_NODE").value;
        devices = devices > 0 ? devices : parse_count(granted, 1, kMaxWorkersPerNode).value_or(0);
        return devices > 0 ? Result<int>(devices)
                           : fail_with_remedy("no GPU is visible on " + host.host_name, "try a number");
    }
    if (text == "xpu") {
        return fail("xpu devices can't be counted; try a number");
    }
    const Result<int> count = parse_count(text, 1, kMaxWorkersPerNode);
    return count || parse_integer(text) ? count : fail(quoted(text) + " is not a number, auto, cpu or gpu");
}

void plan_workers(Asked& asked, const HostFacts& host, const Requested& requested, LaunchPlan& plan) {
    plan.virtual_local_rank = asked.on(Flag::kVirtualLocalRank);
    const Devices devices = derive_devices(asked, host, plan);
    const int count = std::max(requested.one_without_gpus ? 1 : 0, workers_for(devices, plan));
    const std::string uncounted =
        devices.visible.empty() && devices.asked ? why_uncounted(host, plan, devices.inventory) : "";
    const bool follows_gpus = asked.given(Flag::kDevices) || plan.gpus_per_worker > 0;
    plan.workers = asked.value(Flag::kNprocPerNode, follows_gpus ? std::max(1, count) : 1,
                               [&](std::string_view text) { return parse_workers(text, host, count, uncounted); });
    if (requested.one_without_gpus && !uncounted.empty()) {  // accelerate's own launch may know them
        plan.notes.push_back(uncounted + ": starting one worker; set the number of workers to get more");
    }
    check_devices(asked, host, requested, devices, plan);
    derive_binding(asked, host, devices, plan);
    derive_threads(asked, host, plan);
    plan.node_name = host.host_name;
    if (!asked.text(Flag::kRole).empty()) {
        plan.role = asked.text(Flag::kRole);
    }
    plan.preload = asked.value(Flag::kPreload, PreloadPlan{}, parse_preload);
    plan.mpi = asked.value(Flag::kMpi, MpiPlan{}, parse_mpi);
    plan.program = choose_program(asked, host);
    plan.program.macros = requested.macros;
    plan.program.has_added_rank_argument = requested.has_added_rank_argument;
    if (plan.program.python_source.empty() && !plan.preload.modules.empty()) {
        asked.note_no_effect(Flag::kPreload);
    }
    plan.rendezvous.command_digest = command_digest(plan.program);
    if (std::string note = note_of_idle_environment(plan.program, host); !note.empty()) {
        plan.notes.push_back(std::move(note));
    }
}

// Files that were asked for without a place for them: one per user, since the temporary directory is everybody's.
void choose_log_directory(const HostFacts& host, LaunchPlan& plan) {
    const std::vector<Streams>& to_files = plan.logs.redirects;
    if (!plan.logs.directory.empty() || std::ranges::count(to_files, Streams{}) == std::ssize(to_files)) {
        return;
    }
    const std::string_view temporary = lookup(host.environment, "TMPDIR").value;
    plan.logs.directory = temporary.empty() ? "/tmp" : temporary;
    if (host.probe(plan.logs.directory).read_only) {
        if (to_files == plan.logs.tees) {  // the 64 MB of a container's /dev/shm are needed by the workers
            plan.notes.push_back("no log files are written, because " + std::exchange(plan.logs.directory, "") +
                                 " is read-only; try --log-dir");
            return;
        }
        plan.logs.directory = "/dev/shm";
    }
    const std::string uid_map = host.read_file ? host.read_file("/proc/self/uid_map").value_or("") : "";
    plan.logs.directory += "/ddlaunch-logs-" + std::to_string(outer_uid(host.user_id, uid_map));
    const RendezvousPlan& rendezvous = plan.rendezvous;
    const bool id_is_known = rendezvous.job_id_typed || rendezvous.kind == Rendezvous::kLocal;
    plan.notes.push_back(
        "logs: " + plan.logs.directory + "/" +
        (id_is_known ? path_component(rendezvous.job_id) : "JOB_ID (the id is chosen when the nodes meet)"));
}

void plan_logs(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    const int workers = plan.task ? plan.task->local_tasks : plan.workers;
    const auto count = static_cast<std::size_t>(workers);
    const auto streams = [workers](std::string_view text) {
        return parse_streams(text, workers);
    };
    LogPlan& logs = plan.logs;
    logs.directory = asked.text(Flag::kLogDir);
    logs.tees = asked.value(Flag::kTee, std::vector<Streams>(count), streams);
    logs.redirects = asked.value(Flag::kRedirects, std::vector<Streams>(count), streams);
    for (std::size_t rank = 0; rank < count; ++rank) {
        logs.redirects[rank].out |= logs.tees[rank].out;
        logs.redirects[rank].err |= logs.tees[rank].err;
    }
    choose_log_directory(host, plan);
    logs.on_console = std::vector<bool>(count, true);
    if (!asked.text(Flag::kLocalRanksFilter).empty()) {
        logs.on_console = asked.value(Flag::kLocalRanksFilter, logs.on_console,
                                      [workers](std::string_view text) { return parse_rank_filter(text, workers); });
    }
    if (logs.directory == "/dev/null") {  // torchrun then leaves all output on the console
        logs.directory.clear();
        logs.redirects = logs.tees = std::vector<Streams>(count);
        logs.on_console = std::vector<bool>(count, true);
    }
    if (std::find(logs.on_console.begin(), logs.on_console.end(), true) == logs.on_console.end()) {
        plan.notes.push_back(asked.origin(Flag::kLocalRanksFilter) + ": names no local rank of this node (0 to " +
                             std::to_string(workers - 1) + "), so no worker's output will be shown");
    }
    logs.prefix_template = asked.text(Flag::kLogLinePrefixTemplate);
    if (logs.prefix_template.empty()) {
        logs.prefix_template = lookup(host.environment, "TORCHELASTIC_LOG_LINE_PREFIX_TEMPLATE").value;
    }
    if (logs.prefix_template.empty()) {
        logs.prefix_template = "[${role_name}${local_rank}]:";
    }
    logs.stdout_filters = parse_text_list(asked.text(Flag::kDuplicateStdoutFilters));
    logs.stderr_filters = parse_text_list(asked.text(Flag::kDuplicateStderrFilters));
    plan.events_file = asked.text(Flag::kEvents);
    plan.gather_events = asked.on(Flag::kGatherEvents);
    if (plan.gather_events && plan.events_file.empty()) {
        asked.refuse(Flag::kGatherEvents, "needs --events FILE");
    }
    logs.kept_rounds =
        asked.value(Flag::kKeepLogs, 0, [](std::string_view text) { return parse_count(text, 1, 1'000'000); });
    plan.result_file = asked.text(Flag::kResultFile);
    plan.error_file = lookup(host.environment, "TORCHELASTIC_ERROR_FILE").value;
    plan.debug_log = asked.text(Flag::kDebugLog);
}

// The flags for logs name local ranks, which are the tasks of this machine. This agent has only one of them.
void keep_logs_of_task(const TaskPlace& task, LogPlan& logs) {
    const auto own = static_cast<std::size_t>(task.local_rank);
    logs.redirects = {logs.redirects[own]};
    logs.tees = {logs.tees[own]};
    logs.on_console = {logs.on_console[own]};
    const std::string local_rank = std::to_string(task.local_rank);
    const std::array<Macro, 1> macros = {{{"local_rank", local_rank}}};
    logs.prefix_template = fill_template(logs.prefix_template, macros, Dollars::kLeft);
}

Result<std::optional<Endpoint>> parse_listen_address(std::string_view text) {
    if (const Result<int> port = parse_count(text, 0, 65'535)) {
        return std::optional(Endpoint{"", static_cast<std::uint16_t>(*port)});
    }
    const Result<Endpoint> given = parse_endpoint(text, 0);
    const bool has_port = given && parse_endpoint(text, 1)->port == given->port;
    if (!has_port || !(is_numeric_address(given->host) || given->host == "localhost")) {
        return fail(quoted(text) + " is not a port or a numeric address with a port; try 9400 or 0.0.0.0:9400");
    }
    return std::optional(Endpoint{given->host == "localhost" ? "" : given->host, given->port});
}

void plan_views(Asked& asked, const HostFacts& host, ViewPlan& views) {
    views.metrics = asked.value(Flag::kMetricsPort, views.metrics, parse_listen_address);
    views.page = asked.value(Flag::kStatusPage, views.page, parse_listen_address);
    const std::string_view terminal = lookup(host.environment, "TERM").value;
    // A notebook gives its commands a terminal, but cannot move the cursor. Jupyter's server sets the first variable
    // and Colab the second. The kernel sets the third, also where an editor has started it.
    const bool is_notebook = lookup(host.environment, "JPY_PARENT_PID").found ||
                             lookup(host.environment, "COLAB_RELEASE_TAG").found ||
                             lookup(host.environment, "MPLBACKEND").value.starts_with("module://matplotlib_inline");
    views.live_line = !asked.on(Flag::kNoLiveLine) && !terminal.empty() && terminal != "dumb" && !is_notebook;
}

void plan_stdin(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    if (host.stdin_is_terminal && plan.rendezvous.max_nodes == 1) {  // rank 0 reads it: a debugger, a question
        plan.stdin_mode = plan.workers == 1 ? StdinMode::kTerminalForSingleRank : StdinMode::kRank;
    } else if (host.stdin_is_redirected) {  // torchrun's workers inherit it
        plan.stdin_mode = StdinMode::kAll;
    }
    const std::string text = asked.text(Flag::kStdin);
    if (text == "none" || text == "all") {
        plan.stdin_mode = text == "none" ? StdinMode::kNone : StdinMode::kAll;
    } else if (asked.given(Flag::kStdin)) {
        plan.stdin_mode = StdinMode::kRank;
        plan.stdin_rank = asked.value(Flag::kStdin, 0, [](std::string_view rank) {
            const Result<int> number = parse_count(rank, 0, kMaxNodes * kMaxWorkersPerNode - 1);
            return number ? number : fail(quoted(rank) + " is not a rank, none or all");
        });
    }
}

template <std::size_t kCount>
std::string one_of(Asked& asked, Flag flag, const std::array<const char*, kCount>& choices) {
    return asked.value(flag, std::string(choices.front()), [&choices](std::string_view text) -> Result<std::string> {
        if (std::find(choices.begin(), choices.end(), text) != choices.end()) {
            return std::string(text);
        }
        return fail(quoted(text) + " is not one of " + join({choices.begin(), choices.end()}, ", "));
    });
}

WorkerVariables read_worker_variables(Asked& asked, const Requested& requested) {
    if (!asked.given(Flag::kWorkerVariables)) {
        return requested.worker_variables;
    }
    const std::string name = one_of(asked, Flag::kWorkerVariables, std::array{"torchrun", "deepspeed", "slurm"});
    return name == "deepspeed" ? WorkerVariables::kDeepspeed : WorkerVariables::kTorchrun;
}

void plan_requeue(const Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    plan.requeues = asked.on(Flag::kRequeue) && plan.platform.is_slurm && !host.by_starter;
    if (asked.on(Flag::kRequeue) && !plan.requeues) {
        plan.notes.emplace_back("--requeue: this job cannot be requeued, because Slurm has not started it");
    }
}

void plan_ends(Asked& asked, LaunchPlan& plan) {
    const std::string codes = one_of(asked, Flag::kExitCode, std::array{"exact", "class", "pod"});
    plan.exit_code_class = codes == "class";
    plan.exit_code_pod = asked.given(Flag::kExitCode) ? codes == "pod" : plan.platform.is_pod;
    plan.store_compat = one_of(asked, Flag::kStoreCompat, std::array{"auto", "1.13", "2.1"});
    plan.store_allow = asked.value(Flag::kStoreAllow, std::vector<std::string>(), parse_networks);
}

void judge_no_effect(Asked& asked, LaunchPlan& plan) {
    if (asked.no_effect().empty()) {
        return;
    }
    const std::string names = join(asked.no_effect(), ", ");
    if (asked.on(Flag::kStrict)) {
        asked.refuse(Flag::kStrict, "these would have no effect: " + names + "; remove these, or --strict");
    }
    plan.notes.push_back("ignored (no effect): " + names);
}

void judge_variables(Asked& asked, const Requested& requested, LaunchPlan& plan) {
    const Result<std::vector<std::string>> notes = check_typed_variables(requested.inherited, plan);
    if (!notes) {
        return asked.refuse(notes.error().message);
    }
    plan.notes.insert(plan.notes.end(), notes->begin(), notes->end());
}

// A watchdog that workers would rely on.
void note_timers(const HostFacts& host, LaunchPlan& plan) {
    constexpr std::string_view kTimers = "TORCHELASTIC_ENABLE_FILE_TIMER";
    if (lookup(host.environment, kTimers).value == "1") {
        plan.notes.push_back("ignored (no effect): " + std::string(kTimers) +
                             "; try --hang-timeout, or the worker library's section timeouts");
    }
}

// ", 29 min left"; nothing where the scheduler does not say when the job ends.
std::string time_left(const Scheduler& scheduler, const HostFacts& host) {
    const std::int64_t minutes = (scheduler.job_ends - host.now) / 60;
    return scheduler.job_ends == 0 || minutes < 0 ? "" : ", " + std::to_string(minutes) + " min left";
}

void take_from_scheduler(const Scheduler& scheduler, const HostFacts& host, LaunchPlan& plan) {
    plan.rendezvous.scheduler_order = scheduler.order;
    plan.rendezvous.switches = scheduler.switches;
    plan.rendezvous.inference = scheduler.inference;
    plan.rendezvous.shared_node = scheduler.shared_node;
    plan.rendezvous.first_node = scheduler.first_node;
    if (scheduler.task) {  // Slurm's rank holds, whatever the network's switches suggest
        plan.rendezvous.node_rank = scheduler.task->rank;
    }
    if (scheduler.task && scheduler.task->group_size > 1) {
        plan.snapshot_socket = "ddlaunch-tasks-" + std::to_string(host.user_id) + "-" +
                               digest(plan.rendezvous.job_id + ":" + std::to_string(plan.rendezvous.endpoint.port)) +
                               "-" + std::to_string(scheduler.task->first_of_group);
    }
    plan.sources["node order"] = scheduler.order_variable;
    if (!plan.rendezvous.job_id_typed && !scheduler.default_id.empty()) {
        plan.rendezvous.job_id = scheduler.default_id;
    }
    plan.rendezvous.munge = scheduler.munge && plan.rendezvous.allows_meetings;
    if (!scheduler.node_name.empty()) {
        plan.node_name = scheduler.node_name;
    }
    if (!scheduler.start_line.empty()) {
        plan.notes.insert(plan.notes.begin(), scheduler.start_line + time_left(scheduler, host));
    }
}

// A port that follows from a job's number may be another's, on a node that jobs share.
void add_second_ports(RendezvousPlan& rendezvous) {
    if (rendezvous.kind != Rendezvous::kDynamic || !rendezvous.own_endpoint) {
        return;
    }
    for (Endpoint& endpoint : rendezvous.endpoints) {
        endpoint.second_port = second_slurm_port(endpoint.port);
    }
    rendezvous.endpoint = rendezvous.endpoints.front();
}

void name_sources(const Asked& asked, LaunchPlan& plan) {
    constexpr std::array<std::pair<const char*, Flag>, 5> kNamed = {{{"job", Flag::kRdzvId},
                                                                     {"nodes", Flag::kNnodes},
                                                                     {"endpoint", Flag::kRdzvEndpoint},
                                                                     {"node rank", Flag::kNodeRank},
                                                                     {"workers", Flag::kNprocPerNode}}};
    for (const auto& [name, flag] : kNamed) {
        if (asked.given(flag) && !asked.typed(flag)) {
            plan.sources[name] = asked.origin(flag);
        }
    }
    for (const FlagInfo& entry : flag_table()) {
        const bool named =
            std::any_of(kNamed.begin(), kNamed.end(), [&entry](const auto& one) { return one.second == entry.flag; });
        if (!named && asked.given(entry.flag) && entry.flag != Flag::kDryRun) {
            const char* const state = asked.on(entry.flag) ? "on" : "off";
            plan.given_flags.push_back({spelling(entry.flag), entry.takes_value() ? asked.text(entry.flag) : state,
                                        asked.typed(entry.flag) ? "" : asked.origin(entry.flag)});
        }
    }
}

}  // namespace

Lookup lookup(const std::vector<std::string>& environment, std::string_view name) {
    for (const std::string& variable : environment) {
        if (variable.size() > name.size() && variable[name.size()] == '=' && variable.starts_with(name)) {
            return {true, std::string_view(variable).substr(name.size() + 1)};
        }
    }
    return {};
}

Result<LaunchPlan> make_plan(const Requested& requested, const HostFacts& host) {
    const Result<Scheduler> scheduler = ask_scheduler(with_program_as_run(with_torchrun_values(requested), host), host);
    if (!scheduler) {
        return unexpected(requested.lost_value.value_or(scheduler.error()));
    }
    Asked asked(scheduler->requested);
    LaunchPlan plan;
    plan.platform = read_platform_plan(host);
    plan.platform.is_slurm = lookup(host.environment, "SLURM_JOB_ID").found;
    plan.platform.is_array_task = lookup(host.environment, "SLURM_ARRAY_TASK_ID").found;
    plan.task = scheduler->task;
    plan.stands_for_srun = plan.task || lookup(host.environment, kWorkerForVariable).found;
    if (!requested.program.empty() && requested.program.front() == kOwnProgram) {  // `ddlaunch test` has its own codes
        plan.platform.is_pod = false;
    }
    plan.worker_variables = read_worker_variables(asked, requested);
    plan.is_own_command_line = requested.command_line.empty() && !requested.says_torchrun &&
                               plan.worker_variables == WorkerVariables::kTorchrun;
    plan.fixed_environment = scheduler->requested.environment;
    plan.inherited_environment = requested.inherited;
    plan.typed_command = typed_around_resume(requested);
    plan.notes = scheduler->requested.notes;
    refuse_unavailable(asked);
    plan.rendezvous.own_endpoint = scheduler->own_endpoint;
    plan.rendezvous.is_told_by_platform = scheduler->tells_endpoint;
    plan.rendezvous.announced_nodes = scheduler->nodes;
    plan.rendezvous.one_console = scheduler->one_console;
    derive_rendezvous(asked, host, plan);
    if (plan.rendezvous.max_nodes <= static_cast<int>(scheduler->node_names.size())) {  // else more come from elsewhere
        plan.rendezvous.node_names = scheduler->node_names;
    }
    add_second_ports(plan.rendezvous);
    plan_workers(asked, host, scheduler->requested, plan);
    derive_node_test(asked, host, plan);
    take_from_scheduler(*scheduler, host, plan);
    name_sources(asked, plan);
    derive_supervision(asked, host, plan);
    plan_requeue(asked, host, plan);
    fit_workers_to_slurm(asked, *scheduler, host, plan);
    plan_logs(asked, host, plan);
    if (const Result<LogLevel> level = choose_log_level(scheduler->requested)) {
        plan.log_level = *level;
    } else {
        asked.refuse(Flag::kLogLevel, level.error().message);
    }
    plan_views(asked, host, plan.views);
    plan_stdin(asked, host, plan);
    plan_ends(asked, plan);
    judge_no_effect(asked, plan);
    judge_variables(asked, requested, plan);
    note_timers(host, plan);
    note_first_mistakes(asked, host, plan);
    if (plan.task) {
        keep_logs_of_task(*plan.task, plan.logs);
    }
    if (asked.error()) {
        return unexpected(requested.lost_value.value_or(*asked.error()));
    }
    return plan;
}

}  // namespace ddl::plan
