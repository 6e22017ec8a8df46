#include "run/workers/workers.hpp"

#include <sys/types.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <iterator>
#include <utility>

#include "core/agent/last_words.hpp"
#include "core/rounds/first_cause.hpp"
#include "core/rounds/restart_policy.hpp"
#include "os/bounded_read.hpp"
#include "os/clock.hpp"
#include "os/host.hpp"
#include "os/process.hpp"
#include "os/procfs.hpp"
#include "os/route.hpp"
#include "os/signal_handlers.hpp"
#include "plan/host_facts.hpp"
#include "plan/launchers/horovod_environment.hpp"
#include "plan/node_test.hpp"
#include "plan/placeholders.hpp"
#include "plan/program/mpi_choice.hpp"
#include "plan/worker_environment.hpp"
#include "run/mpi/mpi_round.hpp"
#include "run/mpi/mpi_watch.hpp"
#include "run/output/log_files.hpp"
#include "run/preload/preloader.hpp"
#include "run/workers/core_dump.hpp"
#include "run/workers/terminal_group.hpp"
#include "stacks/crash_record.hpp"
#include "stacks/python_stack.hpp"

namespace ddl::run {
namespace {

// The kernel's count of memory kills is first read so long after a start: no worker can have used up the memory by
// then, and those that end at once need not wait for it.
constexpr auto kBeforeAnyKill = std::chrono::milliseconds(5);

// Until a worker whose MPI has failed is killed: time for a wrapper to tidy up.
constexpr auto kMpiFailureGrace = std::chrono::seconds(1);

// Most workers exit within this time of an uncaught exception. Their exit code then decides as usual.
constexpr auto kTimeToExit = std::chrono::seconds(1);

// An exit handler may open a debugger too.
bool is_being_debugged(pid_t pid) {
    const auto is_of_debugger = [](const wire::Frame& frame) {
        return frame.file == "pdb.py" || frame.file == "bdb.py" || frame.file.starts_with("pydevd");
    };
    const auto has_debugger = [is_of_debugger](pid_t process) {
        const std::optional<stacks::PythonProcess> python = stacks::PythonProcess::open(process);
        return python && std::ranges::any_of(python->all_stacks(), [is_of_debugger](const wire::Frames& frames) {
                   return std::ranges::any_of(frames, is_of_debugger);
               });
    };
    return os::bounded_read(pid, has_debugger).value_or(false);
}

bool contains(const std::vector<int>& numbers, int number) {
    return std::find(numbers.begin(), numbers.end(), number) != numbers.end();
}

// Empty if it was removed.
std::string current_directory() {
    std::error_code error;
    return std::filesystem::current_path(error).string();
}

void signal_groups(pid_t worker, const std::vector<pid_t>& groups, int signal) {
    for (const pid_t group : groups) {
        ::killpg(group, signal);
    }
    if (!contains(groups, ::getpgid(worker))) {
        ::kill(worker, signal);
    }
}

std::string text_of(const os::Member& member) {
    return "process " + std::to_string(member.pid) + " (" + os::doing(member.pid) + ")";
}

plan::RankPlace place_of(const wire::Assignment& assignment, const std::string& job_id, int local_rank) {
    plan::RankPlace place;
    place.generation = assignment.generation.number();
    place.restart_count = assignment.restart_count;
    place.local_rank = local_rank;
    place.rank = assignment.base_rank + local_rank;
    place.world_size = assignment.world_size;
    place.group_rank = assignment.group_rank;
    place.group_world_size = assignment.group_world_size;
    place.role_rank = assignment.base_role_rank + local_rank;
    place.role_world_size = assignment.role_world_size;
    place.master_addr = assignment.master_addr;
    place.master_port = assignment.master_port;
    place.job_id = job_id;
    place.state_source = assignment.state_source;
    return place;
}

// Horovod's workers must be told, unless the user has: the kernel knows which one leads to the others.
// `known`: of this round. A name is looked up, which may block.
void name_gloo_interface(std::vector<std::string>& environment, const std::string& master,
                         std::map<std::string, std::string>& known) {
    if (plan::lookup(environment, plan::kHorovodController).value == "gloo" &&
        !plan::lookup(environment, plan::kGlooInterface).found) {
        const auto [found, is_new] = known.try_emplace(master);
        if (is_new) {
            found->second = os::interface_towards(master);
        }
        environment.push_back(std::string(plan::kGlooInterface) + "=" + found->second);
    }
}

// A worker leads its session only where it would under the launcher that we replace, and only torchrun does that.
// Macros identify torchrun's command line. Accelerate calls torchrun when it uses several GPUs; their number may be
// unknown while its command line is parsed, so this is decided here.
bool leads_session(const plan::LaunchPlan& plan, const std::vector<std::string>& environment) {
    if (plan.program.macros != plan::Macros::kNone) {
        return plan::lookup(environment, plan::kHorovodController).value != "gloo";
    }
    return plan.workers > 1 && plan::lookup(environment, "ACCELERATE_USE_CPU").value == "False";
}

os::MemoryPolicy memory_policy(const plan::WorkerPlacement& placement) {
    using Kind = os::MemoryPolicy::Kind;
    switch (placement.memory) {
        case plan::MemoryRule::kPrefer:
            return {Kind::kPrefer, placement.memory_nodes};
        case plan::MemoryRule::kBind:
            return {Kind::kBind, placement.memory_nodes};
        case plan::MemoryRule::kNone:
            break;
    }
    return {};
}

}  // namespace

Workers::Workers(Children& children, const plan::LaunchPlan& plan, std::string nonce, Guard& guard,
                 std::optional<os::WorkerCgroup>& cgroup, LogPump& pump, EventLog& events, WorkerChannel& channel,
                 StackReader& stacks, Sink sink)
    : children_(children),
      plan_(plan),
      nonce_(std::move(nonce)),
      guard_(guard),
      cgroup_(cgroup),
      pump_(pump),
      events_(events),
      channel_(channel),
      stacks_(stacks),
      sink_(std::move(sink)),
      count_kills_(children.loop()),
      exit_look_(children.loop()),
      inherited_(os::environment()),
      descriptor_limit_(os::raise_descriptor_limit()),
      warn_([](const std::string& /*text*/) {}),
      left_children_(plan.supervision.keep_children, [this](const std::string& text) { warn_(text); }),
      working_directory_(current_directory()),
      scratch_(
          children.loop(), channel, [this] { return scratch_directories(); },
          [this](const std::string& text) { warn_(text); }),
      input_(children.loop()) {
}

Workers::~Workers() = default;

void Workers::preload(std::string directory, ImportRelay& relay, std::function<void(LogLevel, const std::string&)> say,
                      std::function<void()> before_forks) {
    if (plan_.program.python_source.empty() || plan_.test.when == plan::NodeTest::kOnly) {
        return;
    }
    before_forks_ = std::move(before_forks);
    const auto tell = [this, say = std::move(say)](LogLevel level, const std::string& outcome) {
        if (level >= plan_.log_level) {
            pump_.end_line();
        }
        say(level, "preloaded " + outcome);
    };
    const auto differs = [this](const std::string& text) {
        warn_(text);
        sink_(core::ProgressSeen{{.generation = generation_, .fork_differs = true}});
    };
    preloader_ = std::make_unique<Preloader>(
        children_, plan_, Preloader::Options{nonce_, std::move(directory), descriptor_limit_, &relay}, tell, differs);
}

void Workers::end_preload() {
    preloader_.reset();
}

void Workers::serve_mpi(std::string directory, std::function<void(const std::string&)> warn) {
    mpi_directory_ = std::move(directory);
    warn_ = [this, warn = std::move(warn)](const std::string& text) {
        pump_.end_line();
        warn(text);
    };
    if (plan::needs_mpi_watch(plan_)) {
        mpi_watch_ =
            std::make_unique<MpiWatch>(children_, plan_, inherited_, std::bind_front(&Workers::on_lone_mpi, this));
    }
}

// Handles a worker that has started MPI by itself. With ddlaunch's own command line, the job fails. With another
// launcher's, the user gets only a warning, because that launcher would let the job run.
void Workers::on_lone_mpi(const std::string& text, bool is_certain) {
    if (is_certain && plan_.is_own_command_line) {
        sink_(core::WorkerJudged{-1, {wire::VerdictKind::kDoNotRetry, text}});
    } else {
        warn_(text);
    }
}

void Workers::end_mpi() {
    mpi_.reset();
    mpi_watch_.reset();
}

void Workers::start(const wire::Assignment& assignment, const std::string& job_id, const std::vector<int>& kept,
                    const Result<std::vector<plan::Variable>>& launched) {
    std::erase_if(workers_, [&](const Worker& worker) { return worker.reaped || !contains(kept, worker.local_rank); });
    call_off_starts();
    told_.clear();
    rank_in_shutdown_ = -1;
    interfaces_.clear();
    shim_ = {};
    generation_ = assignment.generation;
    base_rank_ = assignment.base_rank;
    testing_ = plan_.test.when == plan::NodeTest::kOnly ||
               (plan_.test.when == plan::NodeTest::kFirst && assignment.generation.counter == 1);
    channel_.begin_round(generation_.number(), assignment.base_rank, plan_.workers);
    reenter_working_directory();
    scratch_.restore_socket();
    cgroup_directory_ = cgroup_ ? cgroup_->open_round() : -1;
    std::vector<plan::RankPlace> fresh;
    for (int local_rank = 0; local_rank < plan_.workers; ++local_rank) {
        if (!contains(kept, local_rank)) {
            fresh.push_back(place_of(assignment, job_id, local_rank));
        }
    }
    if (!fresh.empty() && !launched) {
        sink_(core::WorkerJudged{-1, {wire::VerdictKind::kDoNotRetry, launched.error().message}});
        sink_(core::StartFailed{fresh.front().local_rank, launched.error().message, ESTALE});
        return;
    }
    launched_variables_ = launched.value_or(std::vector<plan::Variable>());
    if (!fresh.empty() && !begin_input(fresh.front().local_rank, !kept.empty())) {
        return;
    }
    pump_.use_terminal_for_stdout(!testing_ && needs_terminal(plan_, inherited_, shim_));
    pump_.prepare(fresh);
    begin_mpi(assignment);
    const bool forks = preloader_ && !testing_ && !fresh.empty() &&
                       preloader_->begin_round(assignment, !kept.empty(), launched_variables_.empty());
    for (int local_rank = 0; local_rank < plan_.workers; ++local_rank) {
        plan::RankPlace place = place_of(assignment, job_id, local_rank);
        place.agent_socket = channel_.path();
        if (contains(kept, local_rank)) {
            keep_one(place);
        } else if (std::optional<Start> one = prepare_one(place); one && (forks || mpi_)) {
            awaited_.push_back(std::move(*one));
        } else if (!one || !start_one(*one)) {
            return;
        }
    }
    if (forks) {
        fork_awaited();
    }
    count_kills_soon();
}

bool Workers::begin_input(int first_fresh, bool keeps_workers) {
    const Result<int> input = plan_.stdin_mode == plan::StdinMode::kNone ? -1 : input_.begin_round(keeps_workers);
    if (!input) {
        sink_(core::WorkerJudged{-1, {wire::VerdictKind::kDoNotRetry, input.error().message}});
        sink_(core::StartFailed{first_fresh, input.error().message, EIO});
    }
    standard_in_ = input.value_or(-1);
    return input.has_value();
}

// A new checkout or a sync has replaced it. One that was only renamed is still the job's.
void Workers::reenter_working_directory() {
    if (!working_directory_.empty() && current_directory().empty()) {
        const bool entered = ::chdir(working_directory_.c_str()) == 0;
        warn_("the working directory " + working_directory_ +
              (entered ? " was replaced; workers start in the new one" : " was removed; relative paths will fail"));
    }
}

// A log directory that the user has named is the user's to remove.
std::vector<std::string> Workers::scratch_directories() const {
    std::vector<std::string> directories;
    for (const Worker& worker : workers_) {
        const std::string directory = std::filesystem::path(worker.error_file).parent_path();
        const bool is_log = worker.error_file.ends_with(kErrorFileOfLogs);
        if (!worker.reaped && !directory.empty() && (!is_log || is_in_default_log_directory(directory)) &&
            (directories.empty() || directories.back() != directory)) {
            directories.push_back(directory);
        }
    }
    if (mpi_ && !living().empty()) {
        directories.push_back(mpi_directory_);
    }
    return directories;
}

void Workers::fork_awaited() {
    std::vector<Preloader::Request> requests;
    for (const Start& one : awaited_) {
        requests.push_back({one.local_rank, one.request});
    }
    preloader_->fork(std::move(requests), [this](std::vector<os::Child> children) {
        const std::vector<Start> starts = std::exchange(awaited_, {});
        before_forks_();
        count_kills_soon();
        if (plan_.preload.modules.empty() &&
            std::ranges::any_of(children, [](const os::Child& child) { return child.pid > 0; })) {
            sink_(core::ProgressSeen{{.generation = generation_, .forked = true}});
        }
        for (std::size_t i = 0; i < starts.size(); ++i) {  // those that run already, before anything can fail
            if (children[i].pidfd) {
                static_cast<void>(start_one(starts[i], {children[i].pid, std::move(children[i].pidfd)}));
            }
        }
        for (std::size_t i = 0; i < starts.size(); ++i) {
            if (children[i].pid < 0 && !start_one(starts[i])) {
                return;
            }
        }
    });
}

void Workers::begin_mpi(const wire::Assignment& assignment) {
    mpi_.reset();
    if (mpi_watch_) {
        mpi_watch_->begin_round(assignment.world_size);
    }
    const bool stays_bare = plan_.worker_variables == plan::WorkerVariables::kUnlessAlone && assignment.world_size == 1;
    if (!plan_.mpi.served() || stays_bare) {
        return;
    }
    std::vector<std::string> environment;
    for (const plan::Variable& variable : plan::worker_environment(plan_, {}, inherited_)) {
        environment.push_back(variable.name + "=" + variable.value);
    }
    MpiRound::Callbacks callbacks;
    callbacks.ready = [this](const Result<void>& served) {
        start_with_mpi(served);
    };
    callbacks.failed = [this](const core::MpiRankFailed& rank) {
        fail_by_mpi(rank);
    };
    callbacks.warn = warn_;
    mpi_ = std::make_unique<MpiRound>(children_, plan_, assignment, mpi_directory_, std::move(environment),
                                      std::move(callbacks));
}

// A program that merely links MPI must run even where MPI cannot be served.
void Workers::start_with_mpi(const Result<void>& served) {
    std::vector<Start> starts = std::exchange(awaited_, {});
    if (!served) {
        mpi_.reset();
    }
    if (!served && !starts.empty()) {
        if (!plan_.mpi.detect) {
            sink_(core::StartFailed{starts.front().local_rank, plan_.mpi.reason + ": " + served.error().message, EIO});
            return;
        }
        warn_("each worker will be a separate MPI world: " + served.error().message);
    }
    for (const int kept : mpi_ ? living_ranks() : std::vector<int>()) {
        mpi_->on_exited(kept);
    }
    count_kills_soon();
    const Generation generation = generation_;
    for (Start& one : starts) {
        const Result<os::Fd> socket = mpi_ ? mpi_->admit(one.place, one.request) : os::Fd();
        if (!socket) {
            sink_(core::StartFailed{one.local_rank, socket.error().message, EIO});
        }
        if (!socket || !start_one(one) || generation != generation_) {
            return;
        }
    }
}

void Workers::fail_by_mpi(const core::MpiRankFailed& rank) {
    const auto worker = std::ranges::find(workers_, rank.local_rank, &Worker::local_rank);
    if (worker == workers_.end() || worker->reaped || worker->stopped) {
        return;
    }
    MpiFailure& failure = worker->mpi_failure.emplace(MpiFailure{rank.exit_code, rank.message, os::now(), nullptr});
    failure.kill = std::make_unique<net::Timer>(children_.loop());
    failure.kill->start(kMpiFailureGrace, [this, serial = worker->serial] {
        kill_group(*std::ranges::find(workers_, serial, &Worker::serial), SIGKILL);
    });
    if (!rank.exits) {
        kill_group(*worker, SIGTERM);
    }
}

// Returns the worker's process group, and the group that it began in if descendants remain there. An empty group is
// left out, because another process may have reused its id.
std::vector<pid_t> Workers::groups_of(const Worker& worker) {
    const pid_t group = ::getpgid(worker.child->pid());
    std::vector<pid_t> groups;
    if (group > 0 && group != ::getpgrp()) {
        groups.push_back(group);
    }
    if (group != worker.session &&
        std::ranges::count(os::descendants_of(::getpid(), {}), worker.session, &os::ProcessFacts::group) > 0) {
        groups.push_back(worker.session);
    }
    return groups;
}

pid_t Workers::first_group(int local_rank) const {
    const auto worker = std::ranges::find(workers_, local_rank, &Worker::local_rank);
    return worker == workers_.end() ? -1 : worker->session;
}

void Workers::note_signal(const os::CaughtSignal& signal) {
    const bool is_relayed = terminal_ && signal.sender == terminal_->id();
    group_signal_ = signal.reached_group || is_relayed ? signal.number : 0;
}

void Workers::kill_group(const Worker& worker, int signal) {
    if (!worker.reaped && !os::dumps_core(os::program_of(worker.child->pid()))) {
        signal_groups(worker.child->pid(), groups_of(worker), signal);
    }
}

os::ExitStatus Workers::status_by_mpi(Worker& worker, os::ExitStatus status) {
    if (mpi_) {
        mpi_->drain(worker.local_rank);
    }
    if (worker.mpi_failure) {
        worker.stopped = false;
        return {.signalled = false, .number = worker.mpi_failure->exit_code};
    }
    if (mpi_ && !worker.stopped && !status.signalled && status.number == 0) {
        mpi_->on_exited(worker.local_rank);
    }
    return status;
}

void Workers::call_off_starts() {
    if (preloader_) {
        preloader_->cancel();
    }
    awaited_.clear();
}

void Workers::count_kills_soon() {
    count_kills_.start(kBeforeAnyKill, [this] { oom_.begin_round(); });
    exit_look_.start(ExitWatch::kLookPause, [this] { look_for_exits(); });
}

void Workers::look_for_exits() {
    for (Worker& worker : workers_) {
        if (!worker.reaped && !worker.stopped) {
            worker.exit.look(worker.child->pid());
            worker.script.look(worker.child->pid(), pump_.last_traceback_at(worker.local_rank));
            report_if_lingering(worker);
        }
    }
    if (!living().empty()) {
        exit_look_.start(ExitWatch::kLookPause, [this] { look_for_exits(); });
    }
}

// Only the worker's own process counts: a wrapper may go on after its Python has failed. The event cannot start a round
// and so change workers_, because this worker still runs.
void Workers::report_if_lingering(Worker& worker) {
    const pid_t pid = worker.child->pid();
    const std::optional<UncaughtError> error = channel_.uncaught_error(pid);
    if (!error || worker.lingers || worker.was_debugged || os::now() - error->at < kTimeToExit || os::is_dying(pid) ||
        os::is_stopped(pid)) {
        return;
    }
    if (is_being_debugged(pid)) {
        worker.was_debugged = true;
        return;
    }
    worker.lingers = true;
    pump_.catch_up(worker.local_rank);
    worker.last_output = last_output(worker, Fate::kExited);
    core::WorkerEnded ended;
    ended.local_rank = worker.local_rank;
    ended.status = 1;
    ended.lingers = true;
    add_last_output(worker, ended);
    channel_.on_worker_ended(ended);
    sink_(std::move(ended));
}

void Workers::keep_one(const plan::RankPlace& place_without_files) {
    const auto worker = std::find_if(workers_.begin(), workers_.end(), [&](const Worker& one) {
        return one.local_rank == place_without_files.local_rank;
    });
    if (worker == workers_.end()) {
        return;  // it has just been reaped: core knows
    }
    plan::RankPlace place = place_without_files;
    place.error_file = worker->error_file;
    worker->stopped = worker->killed = false;
    worker->last_output = {};
    pump_.forget_tail(place.local_rank, worker->child->pid());
    worker->kept_at = os::now();
    worker->head_start = {};
    wire::Place told;
    told.generation = place.generation;
    for (const plan::Variable& variable : plan::kept_environment(plan_, place, inherited_)) {
        told.environment.emplace_back(variable.name, variable.value);
    }
    channel_.tell(place.local_rank, told);
    events_.write({.event = wire::EventKind::kWorkerKept,
                   .rank = place.rank,
                   .local_rank = place.local_rank,
                   .pid = worker->child->pid()});
}

void Workers::break_round(const std::vector<int>& local_ranks, const std::string& why) {
    channel_.break_round(local_ranks);
    call_off_starts();
    release_steps();
    for (Worker& worker : workers_) {
        if (contains(local_ranks, worker.local_rank) && !worker.reaped && !os::is_dying(worker.child->pid())) {
            worker.stopped = true;
            if (mpi_ && mpi_->has_joined(worker.local_rank)) {  // a process can join one MPI world only
                worker.killed = true;
                kill_group(worker, SIGKILL);
            } else {
                channel_.tell(worker.local_rank, wire::RoundBroken{generation_.number(), why});
            }
        }
    }
}

std::optional<Workers::Start> Workers::prepare_one(plan::RankPlace place) {
    Result<WorkerStreams> streams = pump_.open(place);
    if (!streams) {
        sink_(core::StartFailed{place.local_rank, streams.error().message, EMFILE});
        return std::nullopt;
    }
    place.error_file = streams->error_file;
    os::SpawnRequest request;
    request.arguments =
        testing_ ? plan::test_arguments(plan_, place, inherited_) : plan::worker_arguments(plan_, place.local_rank);
    for (const plan::Variable& variable : plan::worker_environment(plan_, place, inherited_)) {
        request.environment.push_back(variable.name + "=" + variable.value);
    }
    for (const plan::Variable& variable : launched_variables_) {
        const std::string start = variable.name + "=";
        std::erase_if(request.environment, [&start](const std::string& entry) { return entry.starts_with(start); });
        request.environment.push_back(start + variable.value);
    }
    const std::vector<plan::Variable> values = plan::place_variables(plan_, place);
    request.arguments = plan::fill_placeholders(std::move(request.arguments), values);
    request.environment = plan::fill_placeholders(std::move(request.environment), values);
    name_gloo_interface(request.environment, place.master_addr, interfaces_);
    const int serial = next_serial_++;
    request.environment.push_back(std::string(os::kSpawnIdVariable) + "=" + nonce_ + "." + std::to_string(serial));
    request.standard_out = streams->out ? streams->out.get() : -1;
    request.standard_err = streams->err ? streams->err.get() : -1;
    const bool has_stdin = plan_.stdin_mode == plan::StdinMode::kAll ||
                           (plan_.stdin_mode != plan::StdinMode::kNone && place.rank == plan_.stdin_rank);
    request.standard_in = has_stdin ? standard_in_ : -1;
    request.cgroup = cgroup_directory_;
    request.descriptor_limit = descriptor_limit_;
    request.leads_session = leads_session(plan_, request.environment);
    // A group outside our pid namespace shows as 0, and could never get its terminal back.
    if (plan_.stdin_mode == plan::StdinMode::kTerminalForSingleRank && ::getpgrp() != 0) {
        auto group = TerminalGroup::open(children_);
        if (!group) {
            sink_(core::StartFailed{place.local_rank, group.error().message, EAGAIN});
            return std::nullopt;
        }
        terminal_ = std::move(*group);
        request.terminal_group = terminal_->id();
    }
    if (const auto index = static_cast<std::size_t>(place.local_rank); index < plan_.placements.size()) {
        request.cpus = plan_.placements[index].cpus;
        request.memory = memory_policy(plan_.placements[index]);
    }
    return Start{place.local_rank, serial, std::move(*streams), std::move(request), std::move(place)};
}

bool Workers::start_one(const Start& start, os::Child forked) {
    const bool is_fork = forked.pid > 0;
    const OnExit on_exit = [this, serial = start.serial](os::ExitStatus status) {
        terminal_.reset();
        ended(serial, status);
    };
    os::SpawnRequest request =
        preloader_ && !is_fork ? preloader_->observed(start.request, start.local_rank) : start.request;
    auto crash = std::make_unique<CrashCatcher>(
        children_.loop(), stacks_, shim_, testing_ ? plan::CrashStacks::kOff : plan_.supervision.crash_stacks, request);
    auto child = is_fork ? children_.adopt(std::move(forked), on_exit) : children_.spawn(request, on_exit);
    if (!child) {
        sink_(core::StartFailed{start.local_rank, child.error().text(), child.error().error});
        return false;
    }
    const pid_t pid = (*child)->pid();
    const pid_t session = terminal_ ? pid : ::getsid(pid);
    guard_.note_session(pid);
    if (session != pid) {
        guard_.note_session(session);
    }
    scratch_.on_worker_started();
    if (mpi_watch_ && !testing_) {
        mpi_watch_->add_worker(pid);
    }
    events_.write({.event = wire::EventKind::kWorkerExec,
                   .rank = base_rank_ + start.local_rank,
                   .local_rank = start.local_rank,
                   .pid = pid,
                   .preloaded = is_fork ? 1 : 0});
    Worker& worker = workers_.emplace_back();
    worker.local_rank = start.local_rank;
    worker.serial = start.serial;
    worker.session = session;
    worker.command = start.request.arguments;
    worker.error_file = start.streams.error_file;
    worker.log_file = start.streams.stderr_log;
    worker.head_start = is_fork ? preloader_->head_start() : Duration();
    worker.child = std::move(*child);
    worker.crash = std::move(crash);
    worker.child->before_reaping([this, serial = start.serial, pid] {
        std::ranges::find(workers_, serial, &Worker::serial)->script.look_at_zombie(pid);
    });
    sink_(core::WorkerStarted{start.local_rank, worker.child->pid()});
    return true;
}

void Workers::ended(int serial, os::ExitStatus status) {
    if (preloader_) {
        preloader_->read_news();  // it may say why
    }
    Worker& worker = *std::ranges::find(workers_, serial, &Worker::serial);
    worker.stopped = worker.stopped && !worker.wrapped_failure && (!worker.lingers || worker.killed);
    status = status_by_mpi(worker, worker.wrapped_failure.value_or(status));
    worker.reaped = true;
    pump_.drain(worker.local_rank);
    if (mpi_watch_) {
        mpi_watch_->drain();
    }
    core::WorkerEnded ended;
    ended.local_rank = worker.local_rank;
    ended.signalled = status.signalled;
    ended.status = status.number;
    // A KILL that we did not send came from elsewhere, whatever we had asked for before.
    const bool killed_by_others = status.signalled && status.number == SIGKILL && !worker.killed;
    ended.stopped = worker.stopped && !killed_by_others;
    const bool succeeded = !status.signalled && status.number == 0;
    const bool failed = !ended.stopped && !succeeded;
    events_.write({.event = wire::EventKind::kWorkerReaped,
                   .rank = base_rank_ + worker.local_rank,
                   .status = status.number,
                   .local_rank = worker.local_rank,
                   .pid = worker.child->pid(),
                   .signalled = status.signalled ? 1 : 0,
                   .stopped = ended.stopped ? 1 : 0},
                  failed ? LogLevel::kWarning : LogLevel::kInfo);
    if (!ended.stopped && status.signalled) {  // whoever sent it to this agent, too, will have sent it to the group
        told_.insert(told_.end(), {{worker.child->pid(), status.number}, {worker.session, status.number}});
    }
    ended.out_of_memory = killed_by_others && oom_.explains_a_kill();
    if (failed) {
        ended.out_of_memory = ended.out_of_memory || (!status.signalled && oom_.counted_a_kill());
        ended.dying = worker.exit.time_dying(status);
        ended.after_script = has_died_after_script(worker, status);
    }
    if (ended.after_script && mpi_) {
        mpi_->on_exited(worker.local_rank);
    }
    // Killed at once: read now. One that reports an error and exits with 0 has failed for the others.
    if (failed || worker.last_output.at == Instant{}) {
        const Fate own_end = status.signalled ? Fate::kSignalled : Fate::kExited;
        worker.last_output = last_output(worker, ended.stopped ? Fate::kIsStopped : own_end);
    }
    if (failed || worker.last_output.is_error) {
        add_last_output(worker, ended);
        ended.core_dump = core_dump_of(worker, status, ended);
    }
    if (ended.stopped && !succeeded && !status.signalled) {
        explain_lost_loader(worker);
    }
    channel_.on_worker_ended(ended);
    if (!ended.stopped && succeeded && worker.crash->has_recent_record()) {
        return tell_of_hidden_crash(worker, ended);
    }
    failed ? worker.crash->add_stack(std::move(ended), sink_) : sink_(std::move(ended));
}

bool Workers::has_died_after_script(const Worker& worker, os::ExitStatus status) const {
    if (worker.hung_after_script || worker.lingers || worker.mpi_failure) {
        return worker.hung_after_script;
    }
    const int signal = status.number - (status.signalled ? 0 : core::kExitSignalBase);
    if (std::ranges::count(stacks::kCrashSignals, signal) == 0) {
        return false;
    }
    if ((!status.signalled || worker.wrapped_failure) && !wraps_its_last_program(worker)) {
        return false;
    }
    if (worker.crash->has_crashed_after_success()) {
        return true;
    }
    const LeftInFiles left = pump_.look(worker.local_rank, worker.error_file);
    return (worker.script.was_finalizing() || (signal == SIGABRT && core::aborted_in_shutdown(left.stderr_tail))) &&
           !shows_a_failed_script(left, worker.script.time_since_caught_error());
}

// A wrapper's earlier command may only prepare the training. Steps show that the training has been reached.
bool Workers::wraps_its_last_program(const Worker& worker) const {
    return channel_.steps().last || worker.script.has_seen_last_program(worker.command, working_directory_);
}

bool Workers::lives_after_script(const Worker& worker) const {
    const pid_t program = os::program_of(worker.child->pid());
    const wire::ProgressPage* const page = channel_.page(worker.local_rank);
    const bool is_training = page != nullptr && page->snapshot.step != 0 && page->snapshot.finished == 0;
    if (worker.lingers || is_training || channel_.uncaught_error(program) || !is_past_its_script(program) ||
        (program != worker.child->pid() && !wraps_its_last_program(worker))) {
        return false;
    }
    pump_.catch_up(worker.local_rank);
    return !shows_a_failed_script(pump_.look(worker.local_rank, worker.error_file),
                                  worker.script.time_since_caught_error());
}

void Workers::look_at_scripts() {
    const auto has_ended = [this](const Worker& worker) {
        return worker.reaped || lives_after_script(worker);
    };
    const std::vector<int> ranks = living_ranks();
    const int rank = !ranks.empty() && std::ranges::all_of(workers_, has_ended) ? base_rank_ + ranks.front() : -1;
    if (std::exchange(rank_in_shutdown_, rank) != rank) {
        sink_(core::ProgressSeen{{.generation = generation_, .rank_in_shutdown = rank}});
    }
}

// The rest of its process group is left alone, as after a success.
bool Workers::kill_if_script_has_ended(int local_rank) {
    const auto worker = std::ranges::find(workers_, local_rank, &Worker::local_rank);
    if (worker == workers_.end() || worker->reaped || worker->stopped || !lives_after_script(*worker)) {
        return false;
    }
    worker->hung_after_script = worker->killed = true;
    const pid_t program = os::program_of(worker->child->pid());
    worker->child->kill(SIGKILL);
    ::kill(program, SIGKILL);
    return true;
}

// perf stat exits with 0 even if its program has crashed. The worker still counts as finished, because a script may
// have dealt with the crash.
void Workers::tell_of_hidden_crash(Worker& worker, const core::WorkerEnded& ended) {
    worker.crash->add_stack(ended, [this, ended](const core::AgentEvent& with_stack) {
        const std::string place =
            wire::call_chain(wire::without_wrappers(std::get<core::WorkerEnded>(with_stack).stack.frames));
        warn_("rank " + std::to_string(base_rank_ + ended.local_rank) +
              " exited with code 0 and counts as finished, although one of its processes had crashed" +
              (place.empty() ? "" : " in " + place));
        sink_(ended);
    });
}

// A shell's exit code does not tell of its child's core dump, but its message does.
std::string Workers::core_dump_of(const Worker& worker, os::ExitStatus status, const core::WorkerEnded& ended) const {
    if (status.core_dumped) {
        return local_core_dump_place(worker.wrapped_failure ? 0 : worker.child->pid(), status.number,
                                     working_directory_);
    }
    const int signal = status.number - core::kExitSignalBase;
    const bool is_told_by_shell =
        signal > 0 && !ended.stderr_tail.empty() && ended.stderr_tail.back().find("(core dumped)") != std::string::npos;
    return is_told_by_shell ? local_core_dump_place(0, signal, working_directory_) : "";
}

void Workers::add_last_output(Worker& worker, core::WorkerEnded& ended) const {
    worker.last_output.move_to(ended, os::now());
    ended.head_start = worker.head_start;
    // A file outside --log-dir goes away with the agent: its text is all that is worth telling.
    const bool stays = !ended.message.empty() && !plan_.logs.directory.empty();
    ended.error_file = stays ? worker.error_file : "";
    ended.log_file = worker.log_file;
    ended.stdout_unseen = !pump_.seen_output(worker.local_rank).has_stdout;
}

// The program has handled its signal, but its DataLoader's processes have died of the same one.
void Workers::explain_lost_loader(const Worker& worker) {
    if (!has_explained_loader_ && !plan_.supervision.signal_ranks_only &&
        core::has_lost_a_loader(pump_.look(worker.local_rank, "").stderr_tail)) {
        has_explained_loader_ = true;
        warn_("rank " + std::to_string(base_rank_ + worker.local_rank) +
              " failed while it was stopping, because the signal also ended its DataLoader's processes; if that cost "
              "a checkpoint, pass --signal-ranks-only");
    }
}

LastOutput Workers::last_output(const Worker& worker, Fate fate) const {
    LeftInFiles left = pump_.look(worker.local_rank, worker.error_file);
    LastOutput last = last_output_of(std::move(left), fate, os::now());
    last.is_error = last.is_error && last.at >= worker.kept_at;
    if (worker.mpi_failure) {  // an error that it has printed says more, and may show that it only lost a peer
        last.message = last.is_error ? last.message : worker.mpi_failure->message;
        last.at = std::min(last.at, worker.mpi_failure->at);
        last.is_error = true;
    }
    if (const auto error = channel_.uncaught_error(worker.child->pid()); error && !worker.stopped && !worker.reaped) {
        if (!last.is_error || last.may_be_old) {  // the program's excepthook may print nothing
            last.message = error->text;
            last.at = error->at;
        }
        last.at = std::min(last.at, error->at);
        last.is_error = true;
        last.ran_on = last.may_be_old = false;
    }
    return last;
}

// Nobody is to wait at a proposed step for a word that will not come any more.
void Workers::release_steps() {
    wire::StepOrder withdraw;
    withdraw.action = wire::StepAction::kWithdraw;
    order_steps(withdraw);
}

// A program that has raised is exiting already, so only its wrapper gets SIGTERM. Returns false for any other program,
// and for a survivor that has only lost its peer: its threads must not make the restart wait for the grace period.
bool Workers::signal_only_wrapper_if_raised(const Worker& worker) {
    const pid_t program = os::program_of(worker.child->pid());
    const std::optional<UncaughtError> error = channel_.uncaught_error(program);
    if (!error) {
        return false;
    }
    wire::Death death;
    death.kind = wire::DeathKind::kExited;
    death.status = 1;
    death.message = error->text;
    if (!worker.lingers && core::has_lost_a_peer(death)) {
        return false;
    }
    if (program != worker.child->pid()) {
        ::kill(worker.child->pid(), SIGTERM);
        told_.push_back({::getpgid(program), SIGTERM});
    }
    return true;
}

// A program behind `timeout` or `setsid` has a group of its own.
std::vector<pid_t> Workers::prepared_processes(const Worker& worker, int signal) const {
    const pid_t pid = worker.child->pid();
    std::vector<pid_t> groups = groups_of(worker);
    groups.push_back(::getpgid(os::program_of(pid)));
    std::vector<pid_t> others = children_.known();
    std::erase(others, pid);
    return os::processes_prepared_for(signal, groups, others);
}

// Whether the program has its own answer to the signal. A rank that ignores a stop signal leaves that answer to
// another rank. A worker that is exiting may have had the signal from Slurm. Its exit code then counts as an answer,
// because Python removes its handlers before it exits. The search for a handler misses a process that ends during the
// search, so the worker's exit is checked afterwards.
bool Workers::handles(const Worker& worker, int signal) const {
    if (worker.reaped || library_defers(worker.local_rank, signal)) {
        return false;
    }
    const bool is_stop = !contains(plan_.supervision.forward_signals, signal);
    const auto answers = [signal, is_stop](pid_t process) {
        const std::uint64_t ignored = os::read_process(process).value_or(os::ProcessFacts()).ignored_signals;
        return is_stop || (ignored >> (signal - 1) & 1U) == 0;
    };
    const pid_t pid = worker.child->pid();
    const bool is_prepared = std::ranges::any_of(prepared_processes(worker, signal), answers);
    if (!os::is_ending(pid)) {
        return is_prepared;
    }
    const os::ExitStatus status = os::pending_failure(pid).value_or(os::ExitStatus());
    return os::catches(pid, signal) || (!status.signalled && status.number != core::kExitSignalBase + signal);
}

// A worker in which nothing is prepared for the signal gets it all the same, so that the warning is not lost in
// silence. Returns false for Slurm's stop signal if the program itself is not prepared: the whole group must get that.
bool Workers::forward(const Worker& worker, int signal) const {
    const pid_t pid = worker.child->pid();
    const pid_t program = os::program_of(pid);
    std::vector<pid_t> prepared = prepared_processes(worker, signal);
    if (plan_.platform.is_slurm && !contains(plan_.supervision.forward_signals, signal) &&
        !contains(prepared, program)) {
        return false;
    }
    if (plan_.supervision.signal_ranks_only) {
        const pid_t rank = contains(prepared, pid) ? pid : program;
        std::erase_if(prepared, [rank](pid_t process) { return process != rank; });
    }
    if (prepared.empty() && !library_defers(worker.local_rank, signal)) {
        ::kill(pid, signal);
    }
    for (const pid_t process : prepared) {
        ::kill(process, signal);
    }
    return true;
}

void Workers::signal(const std::vector<int>& local_ranks, int signal, bool forwarded, bool ends_dumps) {
    const bool spares_dumps = signal == SIGKILL && !ends_dumps && os::any_descendant_dumps_core();
    if (!forwarded) {
        channel_.stop_round();
        call_off_starts();
        release_steps();
    }
    for (Worker& worker : workers_) {
        if (!contains(local_ranks, worker.local_rank) || worker.reaped || os::is_ending(worker.child->pid())) {
            continue;
        }
        if (spares_dumps) {
            std::ranges::for_each(groups_of(worker), os::kill_group_but_dumps);
        }
        if (os::dumps_core(worker.child->pid())) {  // its death is its own
            ::kill(worker.child->pid(), ends_dumps ? signal : 0);
            continue;
        }
        if (!worker.stopped && !forwarded && signal != SIGKILL) {  // no file may hold up a kill
            pump_.catch_up(worker.local_rank);
            worker.last_output = last_output(worker, Fate::kIsStopped);
            if (LastOutput& last = worker.last_output; last.is_error && last.message.empty()) {
                const auto answer = os::bounded_read(os::program_of(worker.child->pid()), stacks::is_in_main_module);
                last.ran_on = answer.value_or(std::nullopt).value_or(last.ran_on);
            }
        }
        if (!worker.stopped && !forwarded) {
            worker.wrapped_failure = worker.exit.failure_of_wrapped(worker.child->pid());
        }
        worker.stopped = worker.stopped || !forwarded;
        worker.killed = worker.killed || signal == SIGKILL;
        if (signal == SIGTERM && !forwarded && signal_only_wrapper_if_raised(worker)) {
            continue;
        }
        if (signal == group_signal_ && terminal_ && ::getpgid(worker.child->pid()) == terminal_->id()) {
            continue;  // it has it already; twice would interrupt what it does because of the first
        }
        if (forwarded && os::is_fatal_by_default(signal) && forward(worker, signal)) {
            continue;
        }
        const bool whole_group = !spares_dumps && (signal == SIGKILL || !plan_.supervision.signal_ranks_only);
        const std::vector<pid_t> groups = whole_group ? groups_of(worker) : std::vector<pid_t>();
        signal_groups(worker.child->pid(), groups, signal);
        for (const pid_t group : forwarded ? std::vector<pid_t>() : groups) {
            told_.push_back({group, signal});
        }
    }
}

wire::StepReport Workers::order_steps(const wire::StepOrder& order) {
    std::vector<wire::StepWords*> words;
    for (int local_rank = 0; local_rank < plan_.workers; ++local_rank) {
        wire::ProgressPage* const page = channel_.page(local_rank);
        words.push_back(page == nullptr ? nullptr : &page->steps);
    }
    return core::carry_out(
        order, words,
        std::chrono::duration_cast<std::chrono::milliseconds>(std::chrono::steady_clock::now().time_since_epoch()));
}

void Workers::look_at(int local_rank) {
    for (const Worker& worker : workers_) {
        if (worker.local_rank == local_rank && !worker.reaped) {
            const pid_t program = os::program_of(worker.child->pid());
            sink_(core::WorkerSeen{local_rank, os::doing(program), os::dumps_core(program), os::is_ending(program)});
            return;
        }
    }
}

std::vector<TraceTarget> Workers::targets() const {
    std::vector<TraceTarget> targets;
    for (const Worker& worker : workers_) {
        if (!worker.reaped) {
            targets.push_back({worker.local_rank, base_rank_ + worker.local_rank, worker.child->pid()});
        }
    }
    return targets;
}

std::vector<pid_t> Workers::living() const {
    std::vector<pid_t> pids;
    for (const Worker& worker : workers_) {
        if (!worker.reaped) {
            pids.push_back(worker.child->pid());
        }
    }
    return pids;
}

// Of workers that have ended; nullptr: of all of them, with what cannot be told whose it is.
os::FamilyQuery Workers::families(const std::vector<int>* local_ranks) const {
    os::FamilyQuery query;
    query.nonce = nonce_;
    query.spared = children_.known();
    // An orphan without a worker's mark or session may also be that of a worker that stays.
    query.adopted_strangers = local_ranks == nullptr && living().empty();
    query.only_marked_strangers = children_.may_get_foreign_orphans();
    query.told = told_;
    for (const Worker& worker : workers_) {
        if (worker.reaped && (local_ranks == nullptr || contains(*local_ranks, worker.local_rank))) {
            query.serials.push_back(worker.serial);
            query.sessions.insert(query.sessions.end(), {worker.session, worker.child->pid()});
        }
    }
    return query;
}

// Sweeps the families of the `succeeded` workers, and removes them from `rest`. Returns false if nothing remains.
bool Workers::sweep_after_success(const core::SweepFamilies& order, os::FamilyQuery& rest,
                                  std::vector<os::Member>& found, std::vector<os::Member>& out_of_reach) {
    std::vector<int> other_ranks;
    for (const Worker& worker : workers_) {
        if (!contains(order.succeeded, worker.local_rank)) {
            other_ranks.push_back(worker.local_rank);
        }
    }
    const os::FamilyQuery others = families(&other_ranks);
    if (others.serials.empty()) {
        found = left_children_.sweep(rest, order.signal, &out_of_reach);
        return false;
    }
    const os::FamilyQuery theirs = families(&order.succeeded);
    found = left_children_.sweep(theirs, order.signal, &out_of_reach);
    rest.serials = others.serials;
    rest.sessions = others.sessions;
    for (const os::Member& member : os::sweep(theirs, 0)) {
        rest.spared.push_back(member.pid);
    }
    return true;
}

void Workers::sweep(const core::SweepFamilies& order) {
    const int signal = order.signal;
    channel_.stop_round();
    call_off_starts();
    os::FamilyQuery all = families(nullptr);
    if (children_.reap_orphans() == 0 && os::is_subreaper()) {
        sink_(core::Swept{0, true, ""});
        return;
    }
    all.spares_dumps = !order.ends_dumps && os::any_descendant_dumps_core();
    if (cgroup_ && signal == SIGKILL && living().empty() && !all.spares_dumps && order.succeeded.empty()) {
        cgroup_->kill_round();
    }
    if (os::FamilyQuery some = families(&order.at_once); !some.serials.empty()) {  // none would mean all
        some.spares_dumps = all.spares_dumps;
        os::sweep(some, SIGKILL);
    }
    std::vector<os::Member> out_of_reach;
    std::vector<os::Member> found;
    if (order.succeeded.empty() || sweep_after_success(order, all, found, out_of_reach)) {
        std::ranges::move(os::sweep(all, signal, &out_of_reach), std::back_inserter(found));
    }
    for (const os::Member& member : found) {
        if (signal != 0 && signal != SIGKILL) {
            told_.push_back({member.pid, signal});
        }
    }
    core::Swept swept;
    swept.remaining = static_cast<int>(found.size());
    if (!found.empty()) {
        const pid_t session = ::getsid(found.front().pid);
        const auto owner = std::ranges::find(workers_, session, &Worker::session);
        swept.dumps_core = os::dumps_core(found.front().pid);
        swept.example = text_of(found.front()) +
                        (owner == workers_.end() ? "" : " of rank " + std::to_string(base_rank_ + owner->local_rank));
    }
    for (const os::Member& member : out_of_reach) {
        if (!contains(left_alone_, member.pid)) {
            left_alone_.push_back(member.pid);
            swept.out_of_reach += (swept.out_of_reach.empty() ? "" : ", ") + text_of(member);
        }
    }
    sink_(std::move(swept));
}

// The second sweep finds what was forked during the first.
void Workers::pause(bool paused) {
    const int number = paused ? SIGSTOP : SIGCONT;
    signal(living_ranks(), number, true);
    os::FamilyQuery query = families(nullptr);
    const std::vector<pid_t> workers = living();
    std::erase_if(query.spared, [&workers](pid_t pid) { return contains(workers, pid); });
    query.sessions.insert(query.sessions.end(), workers.begin(), workers.end());
    query.serials.clear();
    query.told.clear();
    query.adopted_strangers = true;
    os::sweep(query, number);
    if (paused) {
        os::sweep(query, number);
    }
}

std::vector<int> Workers::ranks_that_catch(int signal) const {
    std::vector<int> ranks;
    for (const TraceTarget& worker : targets()) {
        if (os::catches(worker.pid, signal) && !library_defers(worker.local_rank, signal)) {
            ranks.push_back(worker.local_rank);
        }
    }
    return ranks;
}

bool Workers::library_defers(int local_rank, int signal) const {
    const wire::ProgressPage* const page = channel_.page(local_rank);
    return page != nullptr && page->defers(signal);
}

core::SignalCatcher Workers::catcher_of(int signal) const {
    const auto defers = [this, signal](const Worker& worker) {
        return library_defers(worker.local_rank, signal);
    };
    if (!workers_.empty() && std::ranges::all_of(workers_, defers)) {
        return core::SignalCatcher::kLibrary;
    }
    const bool is_handled =
        std::ranges::any_of(workers_, [this, signal](const Worker& worker) { return handles(worker, signal); });
    return is_handled ? core::SignalCatcher::kProgram : core::SignalCatcher::kNone;
}

bool Workers::all_are_dying() const {
    const std::vector<pid_t> pids = living();
    return !pids.empty() && std::ranges::all_of(pids, os::is_dying, os::program_of);
}

std::vector<int> Workers::living_ranks() const {
    std::vector<int> ranks;
    for (const Worker& worker : workers_) {
        if (!worker.reaped) {
            ranks.push_back(worker.local_rank);
        }
    }
    return ranks;
}

}  // namespace ddl::run
