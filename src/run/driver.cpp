#include "run/driver.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <utility>

#include "base/message_layout.hpp"
#include "base/text.hpp"
#include "core/deadline.hpp"
#include "core/rounds/restart_policy.hpp"
#include "os/clock.hpp"
#include "os/host.hpp"
#include "os/leftovers.hpp"
#include "os/unix_socket.hpp"
#include "run/output/log_files.hpp"
#include "run/output/report.hpp"
#include "run/output/result_merge.hpp"
#include "run/output/resume_report.hpp"
#include "run/output/termination_message.hpp"
#include "run/settings.hpp"
#include "run/workers/secret_filter.hpp"
#include "wire/size_note.hpp"

namespace ddl::run {
namespace {

constexpr auto kLeaveLimit = std::chrono::seconds(2);

bool has_worker_failed(const wire::JobOver& over) {
    return !over.deaths.empty() && over.deaths.front().kind != wire::DeathKind::kNodeLost;
}

// Adds to a job's closing line that its weights are not finite.
ReportLine with_weights_warning(ReportLine verdict, bool are_spoilt) {
    if (are_spoilt) {
        (verdict.message.why.empty() ? verdict.message.what : verdict.message.why) +=
            "; the weights are not finite (NaN or infinity)";
        verdict.level = std::max(verdict.level, LogLevel::kWarning);
    }
    return verdict;
}

}  // namespace

Driver::Driver(const plan::LaunchPlan& plan, Children& children, DriverParts parts, Console& console,
               ConsoleOutputs outputs)
    : plan_(plan),
      parts_(std::move(parts)),
      console_(console),
      outputs_(outputs),
      children_(children),
      loop_(children.loop()),
      files_(children, warner()),
      pump_(
          loop_, plan, files_, [this](const std::string& text) { console_.warn(text); }, outputs),
      neighbours_(plan),
      store_(loop_, plan, warner(), store_access()),
      snapshots_(children, plan, {stop_limits(plan), parts_.cleanup.directory},
                 os::staging_directory_of(parts_.cleanup.socket), snapshot_callbacks()),
      launched_(plan, snapshots_.notes(), snapshot_callbacks().say),
      task_link_(loop_, plan,
                 {std::bind_front(&Driver::tell_snapshots, this),
                  [this] {
                      leave_when_told();
                  }}),
      channel_(loop_, [this](core::AgentEvent event) { progress_.pass_on(std::move(event)); }),
      progress_(
          loop_, plan, channel_, pump_, workers_, [this](core::AgentEvent event) { happened(std::move(event)); },
          [this](std::vector<core::Hung> hung) { workers_hang(std::move(hung)); }),
      hardware_(
          children, plan, [this](core::AgentEvent event) { happened(std::move(event)); }, warner()),
      stacks_(children, warner()),
      workers_(children, plan, parts_.cleanup.nonce, *parts_.guard, parts_.cgroup, pump_, parts_.events, channel_,
               stacks_,
               [this](core::AgentEvent event) {
                   task_link_.report(event);
                   tell_snapshots(event);
                   hardware_.on_worker_event(event);
                   progress_.pass_on(std::move(event));
               }),
      store_wait_(loop_, store_, workers_, warner()),
      work_watch_(loop_, {channel_, pump_, hardware_}, stacks_, workers_),
      tracer_(children, channel_, stacks_, Tracer::Scope::kWorkersAndNccl,
              [this](core::AgentEvent event) { happened(std::move(event)); }),
      rendezvous_(loop_, plan, parts_.cleanup.nonce, parts_.keys,
                  {.happened = [this](core::NodeEvent event) { live_.filter(std::move(event)); },
                   .store_client = [this](int fd, std::string bytes) { store_.adopt(fd, std::move(bytes)); },
                   .is_outside_job = [this](const std::string& address) { return store_.is_outside_job(address); },
                   .warn = warner(),
                   .say = [this](const core::Say& said) { perform(said); },
                   .became_idle = [this] { leave_when_told(); },
                   .coordinates = [this] { return node_.coordinates(); },
                   .key_changed = [this] { on_key_changed(); },
                   .deadlines_changed =
                       [this] {
                           arm();
                       }}),
      node_(make_node()),
      journal_(plan, node_, parts_.events, files_),
      live_(live_parts()),
      hooks_(
          children, plan, *parts_.guard, [this] { return node_.job_id(); },
          [this](const std::string& text) { warner()(without_node_secrets(plan_, text)); }),
      terminal_(STDIN_FILENO) {
    parts_.guard->when_killed(warner());
    parts_.events.write_through(files_);
    console_.copy_warnings_to([this](const std::string& text) {
        parts_.events.write({.event = wire::EventKind::kSaid, .text = text}, LogLevel::kWarning);
    });
    for (ConsoleOutput* output : {&outputs_.out, &outputs_.err}) {
        output->write_through([this](int file) { return files_.way_into(file); });
    }
    snapshots_.notes().when_found([this](const wire::Finding& finding) { tell_of_finding(finding); });
    pump_.when_deadline_is_earlier([this] { arm(); });
    channel_.when_noted([this](std::string_view request) {
        return snapshots_.notes().on_request(note_without_node_secrets(plan_, request));
    });
    channel_.when_asked_for_parts([this](int connection, wire::PartRequest request, os::Fd passed) {
        uses_snapshots_ = true;
        request.sender = os::peer_pid(connection);
        snapshots_.answer(connection, request, std::move(passed));
    });
}

Driver::~Driver() {
    console_.copy_warnings_to(nullptr);
    parts_.events.close();
    parts_.debug_log.close();
    console_.end_file();
    outputs_.out.write_directly();
    outputs_.err.write_directly();
}

int Driver::run() {
    pump_.keep_error_files_in(parts_.cleanup.directory);
    // Before the first thread: a later fork could inherit a lock that such a thread holds.
    hardware_.start();
    if (pump_.has_files() || outputs_.out.is_file() || outputs_.err.is_file()) {
        files_.start();
    }
    open_channel();
    signal_watch_ = loop_.watch_readable(parts_.signals.fd(), [this] { signal_ready(); });
    if (parts_.lifeline) {
        lifeline_watch_ = loop_.watch_readable(parts_.lifeline.get(), [this] { lifeline_ready(); });
    }
    workers_.serve_mpi(os::mpi_directory_of(parts_.cleanup.socket),
                       [this](const std::string& text) { warner()(without_node_secrets(plan_, text)); });
    workers_.preload(
        parts_.cleanup.directory, live_.imports(),
        [this](LogLevel level, const std::string& text) { console_.say(level, without_node_secrets(plan_, text)); },
        [this] {
            progress_.on_preloaded();
            if (live_line_) {
                live_line_->workers_start();
            }
        });
    open_views();
    rendezvous_.begin();
    work();
    if (!loop_stopped_) {
        loop_.run();
    }
    live_line_.reset();
    web_views_.reset();
    signal_watch_.reset();
    pump_.stdout_reader().release();
    lifeline_watch_.reset();
    workers_.end_preload();
    pump_.close_round();
    channel_.close();
    workers_.end_mpi();
    parts_.cgroup.reset();
    os::remove_private_directory(os::staging_directory_of(parts_.cleanup.socket));
    store_.release();
    terminal_.restore();
    os::clear_leftovers(os::scratch_base());
    finish_snapshots();
    // A program may keep its snapshots in the private directory. Writing one after the removal would recreate it.
    pump_.remove_private_directory();
    if (!hooks_.has_work_left()) {
        parts_.guard->let_go();  // the guard has nothing left to clean up; its destructor waits for its process to end
    }
    say_farewell();
    finish_files();
    recorder_.finish();
    hooks_.finish(parts_.signals.fd(), [this] { return is_told_to_hurry(); });
    drain_console();
    return *exit_code_;
}

void Driver::open_channel() {
    if (const Result<void> open = channel_.open(parts_.cleanup.socket); !open) {
        console_.warn("workers cannot connect to ddlaunch on this node: " + open.error().message +
                      "; section limits, in-process restart and a local `ddlaunch status` will not work");
    }
    if (task_link_.is_first_of_group() &&
        !(channel_.open_for_other_tasks(plan_.snapshot_socket) && task_link_.listen())) {
        put(core::AgentEvent(core::SystemFailed{"another process has the socket @" + plan_.snapshot_socket}));
    }
}

void Driver::tell_snapshots(const core::AgentEvent& event) {
    if (const auto* const ended = std::get_if<core::WorkerEnded>(&event)) {
        snapshots_.on_worker_ended(*ended);
    }
    snapshots_.on_worker_event(event);
}

// ---- the queue --------------------------------------------------------------------------------------------------

void Driver::put(core::NodeEvent event) {
    if (auto* const of_agent = std::get_if<core::AgentEvent>(&event)) {
        hide_node_secrets(plan_, *of_agent);
    }
    queue_.push_back(std::move(event));
}

void Driver::happened(core::NodeEvent event) {
    put(std::move(event));
    work();
}

void Driver::work() {
    if (working_) {
        return;
    }
    working_ = true;
    while (!queue_.empty()) {
        const core::NodeEvent event = std::move(queue_.front());
        queue_.pop_front();
        step(event);
    }
    working_ = false;
    if (live_line_) {
        live_line_->wake();
    }
    leave_when_told();
    arm();
}

core::Node Driver::make_node() {
    core::NodeSettings settings =
        node_settings(plan_, parts_.cleanup.nonce, parts_.program, static_cast<bool>(parts_.lifeline));
    settings.agent.checks_hardware = hardware_.has_devices();
    const Instant now = os::now();
    if (parts_.debug_log.is_open()) {
        parts_.debug_log.write_through(files_);
        parts_.debug_log.begin(settings, now);
    }
    return {std::move(settings), now};
}

LiveParts Driver::live_parts() {
    const auto leave = [this](const std::string& why, bool job_stops) {
        exit_context_.is_stopped_by_command |= job_stops;
        if (!signal_policy_.is_stopping() && !exit_code_) {  // a second signal would kill
            exit_context_.order_to_leave = why;
            pass_signal(SIGTERM);
            work();
        }
    };
    return {loop_,
            children_,
            plan_,
            node_,
            rendezvous_,
            journal_,
            parts_.events,
            pump_,
            channel_,
            snapshots_,
            hardware_,
            stacks_,
            neighbours_,
            progress_,
            work_watch_,
            [this](core::NodeEvent event) { happened(std::move(event)); },
            [this](const std::string& text) { say_once(text); },
            [this](LogLevel level, const UserMessage& message) {
                perform(core::Say{level, message});
            },
            leave};
}

SnapshotService::Callbacks Driver::snapshot_callbacks() {
    const auto count_spares = [this]() -> std::optional<std::uint64_t> {
        const std::optional<core::Overview> view = node_.overview(os::now());
        if (!view) {
            return std::nullopt;
        }
        return view->leavers + static_cast<std::uint64_t>(std::ranges::count(
                                   view->status.nodes, wire::NodeState::kSpare, &wire::NodeStatus::state));
    };
    return {[this](core::Party to, control::Message message) { live_.send(to, std::move(message)); },
            [this] { return live_.follows(); },
            count_spares,
            [this](LogLevel level, const UserMessage& message) {
                perform(core::Say{level, message});
            },
            [this](const core::SnapshotKeeper::Warning& warning) { warn_of_state(warning); },
            [this](const core::SnapshotNeeds& needs) {
                put(core::AgentEvent(core::SnapshotsHeld{snapshots_.notes().holding_round()}));
                happened(needs);
            },
            [this](const wire::JobNote& note) {
                happened(core::RestartRequested{printable(note.text), note.generation});
            }};
}

StoreAccess Driver::store_access() {
    return {[this](const net::SocketEnd& client, const net::SocketEnd& server) {
                return neighbours_.objection(client, server);
            },
            [this](const net::SocketEnd& client, const net::SocketEnd& server, net::ClientVerdict done) {
                live_.check_client(client, server, std::move(done));
            },
            [this](const std::string& address) {
                progress_.on_store_connection(address);
            }};
}

void Driver::on_key_changed() {
    parts_.update_worker_keys();
    store_.on_key_changed();
    neighbours_.on_key_changed();
}

wire::StatusSource Driver::status_source() {
    return [this](std::function<void(const wire::JobStatus&)> done) {
        live_.ask(std::move(done));
    };
}

// For the parts that have warnings of their own.
std::function<void(const std::string&)> Driver::warner() {
    return [this](const std::string& text) {
        perform(core::Say{LogLevel::kWarning, {text}});
    };
}

// What all nodes know: on a console that they share, the coordinator says it.
bool Driver::speaks_for_job() const {
    return node_.coordinates() || !(plan_.rendezvous.one_console || parts_.lifeline);
}

void Driver::warn_of_state(const core::SnapshotKeeper::Warning& warning) {
    if (!warning.is_about_job || speaks_for_job()) {
        warner()(warning.text);
    }
    if (warning.kind != wire::EventKind::kSaid) {
        snapshots_.notes().record(warning.kind, warning.text);
    }
}

void Driver::tell_of_finding(const wire::Finding& finding) {
    const LogLevel level = finding.holds ? LogLevel::kWarning : LogLevel::kInfo;
    const UserMessage message = finding.holds ? finding.message() : UserMessage{"resolved", finding.text};
    if (speaks_for_job()) {
        perform(core::Say{level, message});
    }
    if (node_.coordinates() || !plan_.gather_events) {
        parts_.events.write({.event = wire::EventKind::kFinding,
                             .text = message.line(),
                             .finding = finding.kind,
                             .holds = finding.holds ? 1 : 0},
                            level);
    }
    recorder_.note_findings(snapshots_.notes().findings().list(os::now()));
}

core::ProgramSigns Driver::program_signs() const {
    const bool uses_snapshots = uses_snapshots_ || snapshots_.notes().has_note(wire::kSizeNotePrefix);
    const bool asks_for_checkpoints = uses_snapshots || saved_work().last_step;
    return {.has_trainer = uses_snapshots || snapshots_.notes().has_note(core::kTrainerNote),
            .uses_snapshots = uses_snapshots,
            .asks_for_checkpoints = asks_for_checkpoints};
}

// A line that takes a warning back enters the history too.
void Driver::say_of_flags(const std::vector<core::Say>& lines) {
    for (const core::Say& line : lines) {
        perform(line);
        snapshots_.notes().record(wire::EventKind::kWarning, line.message.line());
    }
}

void Driver::say_once(const std::string& text) {
    if (speaks_for_job()) {
        pump_.end_line();
        console_.note(text);
    }
}

void Driver::step(const core::NodeEvent& event) {
    const Instant now = os::now();
    const auto tell = [this, now](const auto& passed) {
        if (const std::string line = debug_lines_.of(passed, now); !line.empty()) {
            if (console_.shows(LogLevel::kDebug)) {
                pump_.end_line();
            }
            console_.debug(line);
        }
    };
    const bool told = console_.has_file() || console_.shows(LogLevel::kDebug);
    if (told) {
        tell(event);
    }
    const bool was_healthy = node_.fault().empty();
    const std::vector<core::NodeEffect> effects = node_.step(event, now);
    if (parts_.debug_log.is_open()) {
        parts_.debug_log.step(event, now, effects);
    }
    if (const Generation round = node_.coordinated_round(); round != Generation{}) {
        snapshots_.on_round_opened(round);
    }
    live_.flush_events();
    journal_.write_news();
    if (node_.coordinates()) {
        recorder_.begin(children_, plan_, node_.job_id());
        recorder_.note_stall(node_.stall());
    }
    if (was_healthy && !node_.fault().empty()) {
        hooks_.on_node_excluded(node_.fault());
    }
    for (const core::NodeEffect& effect : effects) {
        std::visit([this](const auto& e) { perform(e); }, effect);
        if (told) {
            tell(effect);
        }
    }
}

void Driver::arm() {
    const std::optional<Instant> next =
        core::earliest({node_.next_deadline(), pump_.next_deadline(), rendezvous_.next_deadline(),
                        flag_wait_.next_deadline(), leave_by_});
    loop_.set_alarm(next, [this] { alarm(); });
}

void Driver::alarm() {
    const Instant now = os::now();
    const auto due = [now](std::optional<Instant> deadline) {
        return deadline && *deadline <= now;
    };
    if (due(node_.next_deadline())) {
        put(core::NodeTime{});
    }
    if (due(pump_.next_deadline())) {
        pump_.tick(now);
    }
    if (due(flag_wait_.next_deadline())) {
        say_of_flags(flag_wait_.on_deadline(program_signs(), now));
    }
    rendezvous_.tick(now);
    work();
}

void Driver::signal_ready() {
    while (const std::optional<os::CaughtSignal> signal = parts_.signals.next()) {
        if (signal->number == SIGCHLD) {
            children_.reap_ended();
            continue;
        }
        if (signal->number == SIGWINCH) {
            pump_.resize();
            workers_.signal(workers_.living_ranks(), SIGWINCH, true);  // who looked before this found the old size
            continue;
        }
        workers_.note_signal(*signal);
        pass_signal(signal->number);
        work();  // all that comes of this one
        workers_.note_signal({});
    }
}

void Driver::pass_signal(int signal) {
    // Under Slurm the signal is passed on to the program itself, so a handler behind a wrapper script counts too.
    const auto is_caught = [this, signal] {
        return plan_.platform.is_slurm ? workers_.catcher_of(signal) == core::SignalCatcher::kProgram
                                       : !workers_.ranks_that_catch(signal).empty();
    };
    const auto decision = signal_policy_.decide(signal, is_caught, os::now());
    pump_.stdout_reader().on_signal(signal_policy_.is_stopping());
    if (signal_policy_.is_stopping()) {
        snapshots_.on_stopping();
        channel_.await_last_snapshot();
    }
    if (!decision.warning.empty()) {
        console_.warn(decision.warning);
    }
    if (decision.is_for_catchers) {
        workers_.signal(workers_.ranks_that_catch(decision.signal), decision.signal, true);
    } else if (!exit_code_) {
        put(core::AgentEvent(core::SignalCame{decision.signal, workers_.order_steps({}).able,
                                              exit_context_.order_to_leave, workers_.catcher_of(decision.signal),
                                              std::nullopt, exit_context_.is_stopped_by_command}));
    } else if (decision.is_impatient) {  // only others are waited for
        leave();
    }
}

// A byte is a signal that the starter was sent; the end means that there is no starter any more.
void Driver::lifeline_ready() {
    char byte = wire::kStopByte;
    const ssize_t count = ::read(parts_.lifeline.get(), &byte, 1);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    if (count <= 0) {
        lifeline_watch_.reset();
        console_.warn("stopping, because the ddlaunch command that started this node has exited");
    }
    if (byte == wire::kOverByte) {
        exit_context_.is_over_elsewhere = true;
        console_.warn("the job has ended without this node");
    }
    pass_signal(signal_policy_.signal_of_starter(byte));
    work();
}

// Named at once; core hears of it when it is known what all workers of this node do.
void Driver::workers_hang(std::vector<core::Hung> hung) {
    const std::vector<TraceTarget> targets = workers_.targets();
    pump_.end_line();
    for (const core::Hung& one : hung) {
        for (const TraceTarget& target : targets) {
            if (target.local_rank == one.local_rank) {
                console_.warn("rank " + std::to_string(target.rank) + " has been " + one.what);
            }
        }
    }
    std::erase_if(hung, [this](const core::Hung& one) { return workers_.kill_if_script_has_ended(one.local_rank); });
    if (!hung.empty()) {
        core::WorkerEnded failure;
        failure.status = 1;
        failure.lingers = true;
        task_link_.report(failure);
        snapshots_.on_worker_failed();
        tracer_.take(targets, std::move(hung));
    }
}

void Driver::open_views() {
    if (plan_.views.metrics || plan_.views.page) {
        web_views_ = std::make_unique<WebViews>(loop_, plan_.views, live_.detailed_source(), console_);
    }
    if (!parts_.lifeline && LiveLine::is_wanted(plan_)) {
        live_line_ = std::make_unique<LiveLine>(loop_, outputs_, status_source(), [this] {
            return pump_.has_shared_stdout() && !workers_.living_ranks().empty();
        });
    }
}

// ---- effects of the agent ---------------------------------------------------------------------------------------

void Driver::perform(const core::CheckHardware& /*effect*/) {
    hardware_.check(nullptr);
}

void Driver::perform(const core::PrepareStore& /*effect*/) {
    hardware_.check([this] { prepare_store(); });
}

void Driver::prepare_store() {
    if (exit_code_) {
        return;
    }
    hooks_.check_node([this](const std::string& failure) {
        if (!failure.empty()) {
            put(core::AgentEvent(core::NodeCheckFailed{"--node-check " + failure}));
        } else if (const Result<std::uint16_t> port = store_.prepare(rendezvous_.holds_endpoint_port())) {
            put(core::AgentEvent(core::StorePrepared{*port}));
        } else {
            put(core::AgentEvent(core::SystemFailed{"worker store: " + port.error().message}));
        }
        work();
    });
}

void Driver::perform(const core::CloseStore& /*effect*/) {
    store_.close();
    if (plan_.rendezvous.max_nodes > 1) {
        snapshots_.await_round();
    }
    progress_.end_round();
    work_watch_.end_round();
    live_.pace().end_round();
    pump_.close_round(workers_.living_ranks());
}

// launcher.log lies beside this node's workers' logs.
std::string Driver::begin_log(const core::StartWorkers& effect) {
    if (!console_.has_file()) {
        return "";
    }
    plan::RankPlace place;
    place.generation = effect.assignment.generation.number();
    place.group_rank = effect.assignment.group_rank;
    place.job_id = effect.job_id;
    std::string folder = LogFiles(plan_.logs.directory, plan_.node_name).node_directory(place);
    const std::shared_ptr<ByteSink> file =
        files_.append(folder + "/launcher.log", "log files below " + plan_.logs.directory);
    console_.begin_round(static_cast<std::uint64_t>(effect.assignment.round()),
                         [file](std::string_view lines) { file->write(lines); });
    return folder;
}

void Driver::perform(const core::StartWorkers& effect) {
    hardware_.begin_round(effect.assignment.group_world_size);
    const wire::Assignment& round = effect.assignment;
    snapshots_.begin_round(round);
    journal_.begin_round(effect, begin_log(effect));
    rendezvous_.note_round();
    if (plan_.rendezvous.max_nodes > 1) {
        say_once(journal_.round_line(round));
    }
    if (!round.serves_store) {
        store_.withdraw(round.store_clients);
    } else if (auto served = store_.serve(round.store_clients, round.world_size); !served) {
        put(core::AgentEvent(core::SystemFailed{"worker store: " + served.error().message}));
        return;
    }
    tracer_.forget();
    store_wait_.begin_round(plan_, round);
    earlier_step_ = saved_work().last_step;
    flag_wait_.begin_round(round.base_rank == 0, os::now());
    progress_.begin_round(round);
    work_watch_.begin_round(round);
    live_.pace().begin_round(round);
    if (live_line_) {
        live_line_->workers_start();
    }
    workers_.start(round, effect.job_id, effect.kept, launched_.begin_round(round.generation.number()));
}

void Driver::perform(const core::BreakRound& effect) {
    tracer_.conclude();
    workers_.break_round(effect.local_ranks, effect.why);
}

void Driver::perform(const core::TakeTraces& /*effect*/) {
    tracer_.take(workers_.targets(), {});
}

void Driver::perform(const core::WriteSnapshots& /*effect*/) {
    snapshots_.on_notice(plan_.supervision.shutdown_timeout);
}

void Driver::perform(const core::OrderSteps& effect) {
    if (effect.order.action == wire::StepAction::kAsk) {
        snapshots_.on_notice(effect.order.left);
    }
    wire::StepReport report = workers_.order_steps(effect.order);
    report.longest_pause = progress_.longest_pause();
    if (effect.order.action == wire::StepAction::kAsk || effect.order.action == wire::StepAction::kPropose) {
        put(core::AgentEvent(core::StepsHeard{report}));
    }
}

void Driver::perform(const core::SignalWorkers& effect) {
    tracer_.conclude();
    workers_.signal(effect.local_ranks, effect.signal, effect.forwarded, effect.ends_dumps);
}

void Driver::perform(const core::PauseWorkers& effect) {
    workers_.pause(effect.paused);
    progress_.set_paused(effect.paused);
    work_watch_.set_paused(effect.paused);
}

void Driver::perform(const core::LookAtWorker& effect) {
    workers_.look_at(effect.local_rank);
}

void Driver::perform(const core::LookForSaves& effect) {
    put(core::AgentEvent(saves_.look(effect, [this](int rank) { return workers_.first_group(rank); })));
}

void Driver::perform(const core::LookAtStore& /*effect*/) {
    put(core::AgentEvent(core::StoreUsed{store_.visitors()}));
}

void Driver::perform(const core::SweepFamilies& effect) {
    workers_.sweep(effect);
    // A remote shell ends only when its pipes are closed, so a relay that held them would keep the starter waiting.
    if (workers_.do_children_run_on()) {
        pump_.relay_after_close(parts_.lifeline ? Relaying::kToLogs : Relaying::kToLogsAndConsole);
    }
}

void Driver::perform(const core::Say& effect) {
    pump_.end_line();
    console_.say(effect.severity, effect.message);
    if (effect.severity != LogLevel::kWarning) {  // the console copies every warning there
        parts_.events.write({.event = wire::EventKind::kSaid, .text = effect.message.line()}, effect.severity);
    }
}

core::Report Driver::judge_flags(core::Report report) {
    wire::JobOver& over = report.over;
    if (!has_worker_failed(over)) {
        say_of_flags(flag_wait_.on_job_end(program_signs(), over.exit_code != 0));
    }
    if (std::string error = flag_wait_.refusal(); over.exit_code == 0 && !error.empty()) {
        over.exit_code = core::kExitDontRetry;
        over.origin = wire::ExitOrigin::kLauncher;
        over.why = std::move(error);
    }
    return report;
}

core::SavedWork Driver::saved_work() const {
    core::SavedWork work = snapshots_.table().saved_work(has_job_succeeded_);
    work.last_step = channel_.steps().last ? channel_.steps().last : earlier_step_;
    return work;
}

// A job with snapshots writes its result before the last one, since SIGKILL may follow, and amends it afterwards.
// A pipe gets only the first result.
void Driver::write_result(bool is_amendment) {
    recorder_.write(result_.text, is_amendment || !uses_snapshots_);
    if (!result_.path.empty() && (!is_amendment || parts_.result_file)) {
        files_.replace(result_);
    }
}

void Driver::perform(const core::Report& effect) {
    using Output = core::JobExit::Output;
    pump_.close_round();
    core::Report judged = judge_flags(effect);
    const bool are_weights_spoilt = snapshots_.notes().findings().holds(wire::FindingKind::kNotFinite);
    judged.over = are_weights_spoilt ? core::with_spoilt_weights(plan_, judged.over) : judged.over;
    const core::JobExit exit = core::decide_exit(plan_, judged, exit_context_);
    wire::JobOver over = core::with_program_code(plan_, judged.over);
    over.why = exit.why;
    parts_.events.write({.event = wire::EventKind::kJobOver,
                         .text = over.deaths.empty() ? "" : core::describe_with_error(over.deaths.front()),
                         .exit_code = over.exit_code,
                         .restart_count = over.restart_count,
                         .why = over.why,
                         .account = over.account},
                        over.exit_code == 0 ? LogLevel::kInfo : LogLevel::kError);
    reported_exit_code_ = exit.code;
    snapshots_.on_job_over(effect.over);
    has_job_succeeded_ = effect.over.exit_code == 0 && effect.over.origin == wire::ExitOrigin::kSuccess;
    hooks_.note_end(exit.code, over.why, node_.coordinates() && !over.without_quorum);
    farewell_.settled = !over.without_quorum;
    const std::string served_store = plan_.worker_store == plan::WorkerStore::kAgent ? journal_.store() : "";
    const std::vector<wire::ResumeNote> resumes = snapshots_.notes().resumes();
    wire::JobStatus past = live_.whole_history();
    past.store = served_store;
    ReportLines on_history = earliest_failure(over, past.history);
    std::ranges::move(
        resume_report(resumes, snapshots_.notes().unseen_differences(), has_worker_failed(over), plan_.typed_command),
        std::back_inserter(on_history));
    std::ranges::move(cost_report(over, past.findings), std::back_inserter(on_history));
    const LocalProgram local{plan_.node_name, plan_.program};
    wire::JobOver shown = over;
    if (!over.why.empty() && over.why == exit_context_.order_to_leave) {  // an earlier line has said who asked
        shown.why = exit_context_.is_stopped_by_command ? "stopped on request" : "this node left the job on request";
    }
    ReportLines report = failure_report(shown, exit.code, os::wall_now(), served_store, on_history, local);
    report.back() = with_weights_warning(report.back(), are_weights_spoilt);
    if (exit.output == Output::kReportToStarter) {
        farewell_.report = render(report);
    } else if (exit.output == Output::kReport && !exit.stopped_by.empty()) {
        stop_report_ = report;
    } else if (exit.output == Output::kReport || exit.output == Output::kOneLine) {
        pump_.end_line();
        console_.print(exit.output == Output::kReport
                           ? report
                           : ReportLines{with_weights_warning(verdict(over, exit.code), are_weights_spoilt)});
    } else if (exit.output == Output::kAccount) {
        console_.print(account_report(over));
        console_.print(on_history);
        console_.print(are_weights_spoilt ? ReportLines{report.back()} : ReportLines());
    }
    result_ = result_text(plan_.result_file, over, parts_.result_file, past, node_.coordinates(), resumes,
                          exit.stopped_by, saved_work(), local);
    recorder_.note_findings(past.findings);
    recorder_.note_reason(over);
    write_result(false);
    if (over.exit_code != 0 && !plan_.error_file.empty()) {
        files_.replace(own_error_text(plan_.error_file, over));
    }
    if (plan_.platform.failure_file != plan_.result_file) {
        write_termination_message(plan_.platform.failure_file, termination_message(over, exit.code));
    }
}

void Driver::perform(const core::Finish& effect) {
    exit_code_ = reported_exit_code_.value_or(effect.exit_code);
    if (!has_job_succeeded_) {
        task_link_.limit_wait();
    }
    hardware_.stop();
    live_.pace().end_round();
    live_.on_job_end(*exit_code_);
    live_.flush_events(true);
    parts_.events.divert(nullptr);
}

void Driver::perform(const core::ExamineJob& effect) {
    live_.examine_job(effect.inspects);
}

void Driver::perform(const core::MayLeave& /*effect*/) {
    may_leave_ = true;
}

// ---- leaving ----------------------------------------------------------------------------------------------------

// The coordinator's process stays until the other agents have left; every process stays until its last words are sent,
// until a waiting command has got its result, and until the workers whose snapshots it keeps have ended.
void Driver::leave_when_told() {
    if (!exit_code_ || (!has_hung_up_ && live_.owes_answer_to_stop())) {
        return;
    }
    if (!std::exchange(has_hung_up_, true)) {
        rendezvous_.close_when_sent();
    }
    if ((node_.coordinates() && !may_leave_) ||
        (!leave_by_ && (live_.is_awaited() || task_link_.have_others_workers()))) {
        return;
    }
    if (!leave_by_) {
        leave_by_ = os::now() + kLeaveLimit;
        rendezvous_.leave(node_.coordinates());
    }
    if (rendezvous_.idle() || *leave_by_ <= os::now()) {
        leave();
    }
}

void Driver::leave() {
    loop_stopped_ = true;
    loop_.stop();
}

void Driver::say_farewell() {
    if (parts_.lifeline) {
        farewell_.exit_code = *exit_code_;
        farewell_.last = node_.coordinates();
        outputs_.out.write(wire::encode_farewell(farewell_));
    }
}

// A scheduler's SIGTERM may come after the job has ended because of another node's, and asks for no hurry.
void Driver::finish_snapshots() {
    bool is_first_signal = !signal_policy_.is_stopping();
    const auto hurry = [this, &is_first_signal] {
        return is_told_to_hurry() && !std::exchange(is_first_signal, false);
    };
    snapshots_.finish(has_job_succeeded_, parts_.signals.fd(), hurry);
    if (!has_job_succeeded_) {
        task_link_.await_first_agent(parts_.signals.fd(), hurry);
    }
    const std::string written = snapshots_.table().closing_line();
    if (uses_snapshots_ && !result_.text.empty()) {
        const std::string news = result_json({}, os::wall_now(), live_.whole_history(), false, {}, "", saved_work());
        result_.text = merged_results(result_.text, news);
        result_.better_mark.clear();  // the verdict in the file stays
        write_result(true);
    }
    if (!stop_report_.empty()) {
        stop_report_.back().message.outcome = written;
        pump_.end_line();
        console_.print(stop_report_);
    } else if (!written.empty() && !has_job_succeeded_ && node_.coordinates()) {
        perform(core::Say{LogLevel::kInfo, {written}});
    }
}

// The job is over: a disk or a reader that is slow gets its time, unless a signal says that it is not waited for.
void Driver::finish_files() {
    parts_.events.close();
    parts_.debug_log.close();
    console_.end_file();
    files_.complete(parts_.signals.fd(), [this] { return is_told_to_hurry(); });
}

void Driver::drain_console() {
    const auto hurry = [this] {
        return is_told_to_hurry();
    };
    // Without us the workers would have waited for that reader, however slow.
    const bool has_limit =
        !pump_.has_console_only_output() || signal_policy_.is_stopping() || plan_.job.hang_timeout > Duration::zero();
    drain(outputs_, parts_.signals.fd(), hurry, has_limit);
    outputs_.out.write_directly();
    outputs_.err.write_directly();
    files_.finish(parts_.signals.fd(), hurry);
}

bool Driver::is_told_to_hurry() {
    bool stop = false;
    while (const std::optional<os::CaughtSignal> signal = parts_.signals.next()) {
        stop = signal_policy_.is_impatient(signal->number, os::now()) || stop;
    }
    return stop;
}

}  // namespace ddl::run
