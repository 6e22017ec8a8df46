#include "core/agent/agent.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "base/text.hpp"
#include "core/agent/job_exit.hpp"
#include "core/notice.hpp"
#include "core/rounds/restart_policy.hpp"

namespace ddl::core {
namespace {

template <class... Handlers>
struct AgentHandlers : Handlers... {
    using Handlers::operator()...;
};
template <class... Handlers>
AgentHandlers(Handlers...) -> AgentHandlers<Handlers...>;

// After the last failure nothing waits for the workers, so they may save what they have. But --restart-grace=0 asks
// for no grace at all.
Duration last_grace(const AgentSettings& settings) {
    const Duration restart = settings.restart_grace;
    return restart == Duration::zero() ? restart : std::max(restart, settings.shutdown_timeout);
}

WorkerEnding::GraceFlag last_flag(const AgentSettings& settings) {
    return settings.restart_grace > settings.shutdown_timeout ? WorkerEnding::GraceFlag::kRestartGrace
                                                              : WorkerEnding::GraceFlag::kShutdownTimeout;
}

// Another node has got `signal`. If this node is about to get it too, it is the one on which the workers save.
int signal_for_workers(const AgentSettings& settings, int signal) {
    return std::ranges::count(settings.job_signals, signal) > 0 ? signal : SIGTERM;
}

}  // namespace

Agent::Agent(AgentSettings settings, Instant now)
    : context_{std::move(settings), now}, ledger_(now), checkpoint_(context_) {
    if (!context_.settings.hosts) {
        search_.begin(context_);
    }
}

std::vector<AgentEffect> Agent::step(const AgentEvent& event, Instant now) {
    const AgentHandlers handlers{
        [this](const SessionUp& e) { on_session_up(e); },
        [this](const SessionDown& e) { on_session_down(e); },
        [this](const RoundAwaited& e) { on_round_awaited(e); },
        [this](const SessionRetry& e) { on_session_retry(e); },
        [this](const JoinForbidden& e) { on_join_forbidden(e); },
        [this](const FromCoordinator& e) { on_message(e.message); },
        [this](const StorePrepared& e) { on_store_prepared(e); },
        [this](const StoreUsed& e) { on_store_used(e); },
        [this](const WorkerStarted& e) { on_worker_started(e); },
        [this](const StartFailed& e) { round_.on_start_failed(context_, e); },
        [this](const WorkerEnded& e) { on_worker_ended(e); },
        [this](const WorkerRegistered& e) { round_.workers().registered(e.local_rank, e.stays); },
        [this](const WorkerReleased& e) { on_worker_released(e); },
        [this](const WorkerWroteCheckpoint& e) { LastCheckpoint::on_written(context_, round_, e); },
        [this](const WorkerPassedStep& e) { checkpoint_.on_step_passed(context_, round_, e); },
        [this](const StepsHeard& e) { LastCheckpoint::on_steps_heard(context_, round_, e.report); },
        [this](const WorkerJudged& e) { on_worker_judged(e); },
        [this](const WorkersHung& e) { on_workers_hung(e); },
        [this](const WorkersSilent& e) {
            round_.send_if_running(context_, wire::Silent{round_.generation(), e.lasted});
        },
        [this](const WorkerSeen& e) { on_worker_seen(e); },
        [this](const SavesSeen& e) { on_saves_seen(e); },
        [this](const Swept& e) { on_swept(e); },
        [this](const SystemFailed& e) { on_system_failed(e); },
        [this](const SignalCame& e) { on_signal(e); },
        [this](const ProgressSeen& e) { on_progress_seen(e.progress); },
        [this](const NodeCheckFailed& e) { leave_as_faulty(e.why); },
        [this](const HardwareChecked& e) { on_hardware_checked(e.fault); },
        [this](const SnapshotsHeld& e) { departure_.on_snapshots_held(e); },
        [this](const AgentTime&) { on_time(); },
    };
    context_.now = now;
    if (state_ != State::kOver) {
        std::visit(handlers, event);
    }
    if (state_ != State::kOver) {
        judge_held_exits();
        planned_stop_.proceed(context_, round_);
    }
    if (state_ != State::kOver) {
        check_interruption();
    }
    if (state_ == State::kStaying && !departure_.goes_on_staying(context_)) {
        finish();
    }
    // Killed workers do nothing any more, and only beats tell a new coordinator to wait for them.
    if (ending_ && ending_->next() == Next::kSeek && ending_->is_slow() && session_ == Session::kUp) {
        greet();
    }
    return std::exchange(context_.effects, {});
}

void Agent::on_message(const wire::Message& message) {
    const auto confused = [this] {
        finish_with(own_verdict(kExitInternal, "the coordinator sent a message that only agents send"));
    };
    const AgentHandlers handlers{
        [this](const wire::Welcome& m) { on_welcome(m); },
        [this](const wire::Notice& m) { on_notice(m); },
        [this](const wire::Assignment& m) { on_assignment(m); },
        [this](const wire::Propose& m) { on_propose(m); },
        [this](const wire::Lease& m) { on_lease(m); },
        [this](const wire::StepOrder& m) { on_step_order(m); },
        [this](const wire::WhoRuns& m) { round_.on_who_runs(context_, m); },
        [this](const wire::RoundProgress& m) { ledger_.note_progress(m, context_.now); },
        [this](const wire::AdvanceSignal& m) { planned_stop_.on_order(context_, round_, m); },
        [this](const wire::Stop& m) { on_stop(m); },
        [this](const wire::JobOver& m) { finish_with(m); },
        [this](const wire::Refused& m) { on_refused(m); },
        [&confused](const auto&) { confused(); },
    };
    heard_at_ = context_.now;
    if (interruption_.on_answer(context_)) {
        lease_.expect_answer(context_);  // the beat may still be unanswered
    }
    std::visit(handlers, message);
}

void Agent::on_time() {
    stop_notice_.on_time(context_);
    if (const std::optional<std::string> why = search_.on_time(context_, session_ != Session::kDown)) {
        const int code = search_.member() ? kExitTooFewNodes : kExitJoinTimeout;
        finish_with(own_verdict(search_.refusal().empty() ? code : 0, *why));
        return;
    }
    if (checkpoint_.on_time(context_, round_)) {
        end_wait_for_checkpoint();
    }
    if (state_ == State::kInRound && departure_.is_verdict_overdue(context_)) {
        resume_leaving();
    }
    store_.on_time(context_, state_ == State::kInRound);
    if (ending_) {
        give_up_on(ending_->on_time(view()));
    }
    if (state_ == State::kOver) {
        return;
    }
    const bool may_await_hardware =
        (state_ == State::kPreparing || state_ == State::kAwaitingVerdict) && context_.settings.checks_hardware;
    lease_.beat_if_due(context_, ending_ && ending_->may_save(),
                       may_await_hardware || (ending_ && ending_->is_tearing_down()));
    if (lease_.fell_silent(context_)) {
        on_silence();
    }
    if (lease_.ran_out(context_)) {
        on_lease_ran_out();
    }
}

std::optional<Instant> Agent::next_deadline() const {
    if (state_ == State::kOver) {
        return std::nullopt;
    }
    const bool departs = state_ == State::kStaying || (state_ == State::kInRound && departure_.awaits_verdict());
    return earliest({search_.next_deadline(), lease_.next_deadline(), interruption_.next_deadline(context_),
                     store_.next_deadline(), checkpoint_.next_deadline(), stop_notice_.next_deadline(),
                     checkpoint_.catcher_while_waiting() ? std::nullopt : held_exits_.next_deadline(),
                     planned_stop_.next_deadline(round_), ending_ ? ending_->next_deadline() : std::nullopt,
                     departs ? departure_.next_deadline() : std::nullopt});
}

bool Agent::idle() const {
    return state_ != State::kInRound && state_ != State::kEnding;
}

// ---- finding and losing the coordinator --------------------------------------------------------------------------

void Agent::seek() {
    state_ = State::kSeeking;
    ledger_.end_round(context_.now);
    search_.begin(context_);
    if (session_ == Session::kUp) {
        greet();
    } else if (session_ == Session::kGreeted) {
        state_ = State::kJoining;
    }
}

void Agent::greet() {
    const bool has_left = state_ == State::kStaying;
    state_ = ending_ || has_left ? state_ : State::kJoining;
    session_ = Session::kGreeted;
    if (context_.leased() && !local_) {
        lease_.expect_answer(context_);
    }
    wire::Hello hello;
    hello.terms = context_.settings.terms;
    hello.terms.job_id = has_left ? job_.id : hello.terms.job_id;
    hello.has_left = has_left;
    hello.node = context_.settings.node;
    hello.last = round_.generation();
    hello.last_group_rank = round_.group_rank();
    hello.restart_count = job_.restart_count;
    if (wire::JobRecord record = ledger_.record(context_.now); record.account.rounds > 0) {
        hello.record = std::move(record);
    }
    for (const Instant at : job_.restarts_at) {
        hello.restart_ages.push_back(context_.now - at);
    }
    context_.send(std::move(hello));
}

void Agent::on_session_up(const SessionUp& event) {
    session_ = Session::kUp;
    local_ = event.local;
    context_.settings.node.connection_address = event.own_address;
    if (state_ == State::kSeeking || state_ == State::kStaying) {
        greet();
    }
}

void Agent::on_session_retry(const SessionRetry& event) {
    search_.attempt_failed(event.why);
    if (event.nobody_knows) {
        search_.election_failed(context_.now);
    }
}

// Whoever has been in a round is not sent away by a password that was changed meanwhile.
void Agent::on_join_forbidden(const JoinForbidden& event) {
    if (state_ != State::kSeeking || search_.member()) {
        search_.attempt_failed(event.why);
    } else if (event.may_wait) {
        search_.wait_after_refusal(context_, event.why);
    } else {
        finish_with(own_verdict(kExitUsage, event.why));
    }
}

void Agent::on_welcome(const wire::Welcome& welcome) {
    if (state_ == State::kJoining) {
        state_ = State::kPreparing;
        job_.id = welcome.job_id;
        search_.end();
        lease_.start_beats(context_);
        context_.emit(PrepareStore{});
    } else if (ending_ && ending_->next() == Next::kSeek && session_ == Session::kGreeted) {
        job_.id = welcome.job_id;
        ending_->get_ready_instead();
        lease_.start_beats(context_);
    } else if (state_ == State::kStaying) {
        departure_.on_welcome();
        lease_.start_beats(context_);
        context_.send(wire::Ready{});  // The coordinator's node then passes the job's notes on to this one.
    }
}

void Agent::on_refused(const wire::Refused& refused) {
    const AgentSettings& settings = context_.settings;
    const bool is_of_other_release = refused.release != wire::own_release();
    const UserMessage reason = is_of_other_release
                                   ? wire::release_mismatch("it", refused.release, "this node")
                                   : with_remedy_at_end(refused.reason, static_cast<std::size_t>(refused.remedy_bytes));
    // A member's job goes on without the node that has come to its endpoint, so the member keeps looking.
    if ((is_of_other_release && search_.member()) || state_ == State::kStaying) {
        drop_session(reason.line());
        return;
    }
    wire::JobOver over = own_verdict(kExitUsage, "");
    set_reason(over, {.what = "refused by the coordinator at " + settings.endpoint_text,
                      .why = reason.what,
                      .remedy = UserMessage{.what = reason.remedy, .remedy = settings.inference}.line()});
    finish_with(std::move(over));
}

void Agent::on_session_down(const SessionDown& event) {
    if (std::exchange(session_, Session::kDown) == Session::kDown) {
        return;
    }
    if (context_.leased() && context_.now - heard_at_ > context_.settings.terms.lease / 2) {
        ledger_.note_stall(context_.now - heard_at_, context_.now);
    }
    interruption_.on_session_down();
    held_assignment_.reset();
    resume_leaving();
    if (state_ == State::kStaying) {
        lease_.stop_beats();
        departure_.on_coordinator_lost(context_);
    }
    if (outcome_) {  // on the way out no coordinator is needed
        // But nobody waits for a leaving node's workers any more; nor for those of a coordinator that was replaced.
        if (may_be_replaced() && (outcome_->leaving || local_)) {
            kill_workers();
        }
        return;
    }
    lease_.stop_beats();
    if (state_ == State::kJoining) {  // whoever it was has not welcomed this agent: nothing is lost
        seek();
        search_.attempt_failed(event.why);
        return;
    }
    stop_notice_.say_now(context_);
    if (!event.replaced && context_.settings.speaks_for_others()) {
        context_.say(Severity::kWarning,
                     "lost the coordinator at " + context_.settings.endpoint_text + ": " + event.why);
    }
    if (ending_) {
        ending_->seek_instead(view(), may_be_replaced());
    } else if (state_ == State::kInRound && may_be_replaced()) {
        end_workers({Next::kSeek, Duration::zero(), GraceFlag::kRestartGrace, event.why});
    } else if (state_ == State::kInRound) {
        end_workers(after_failure(Next::kSeek, event.why));
    } else {
        context_.emit(CloseStore{});
        seek();
    }
}

// A coordinator that this node has lost may live and go on without it: its workers get no time beside the next ones.
bool Agent::may_be_replaced() const {
    return context_.leased() && !interruption_.in_final_round();
}

void Agent::on_round_awaited(const RoundAwaited& event) {
    if (ending_ && event.last == round_.generation()) {
        ending_->restore_grace(context_);
    }
}

void Agent::on_lease(const wire::Lease& lease) {
    lease_.on_lease(context_, lease, local_);
    departure_.on_lease(lease);
    if (ending_) {
        ending_->note_others_save(lease.others_save);
    }
    if (!lease_.is_valid(context_)) {
        return;
    }
    if (state_ == State::kInRound) {
        interruption_.on_lease(context_);
    } else if (std::optional<wire::Assignment> round = std::exchange(held_assignment_, std::nullopt)) {
        round->lease_beat = lease.number;
        round->lease_limit = lease.limit;
        on_assignment(*round);
    }
}

void Agent::on_silence() {
    if (state_ == State::kJoining) {  // it may not be the one, so others are tried
        context_.emit(DropSession{"no answer"});
        session_ = Session::kDown;
        seek();
        search_.hello_unanswered();
    } else if (Interruption::is_tolerated(context_) && !round_is_broken() && session_ == Session::kGreeted) {
        interruption_.on_silence(context_);
    } else {
        drop_session("it has been silent for " + decimal(seconds(context_.settings.terms.lease)) + " s");
    }
}

void Agent::on_lease_ran_out() {
    if (!needs_lease()) {
        return;
    }
    if (Interruption::is_tolerated(context_) && state_ == State::kInRound) {
        interruption_.on_lease_over(context_);
    } else if (!interruption_.in_final_round()) {
        fence_workers();
    }
}

// An interruption is waited out only for the sake of an intact round. Paused workers cannot use a grace period.
void Agent::check_interruption() {
    if (interruption_.is_silent() && (round_is_broken() || interruption_.is_silence_over_limit(context_))) {
        const auto lasted = std::chrono::round<std::chrono::seconds>(interruption_.silence(context_));
        drop_session("it has been silent for " + std::to_string(lasted.count()) + " s");
    }
    if (interruption_.gives_up_on_lease(context_) && needs_lease()) {
        fence_workers();
    }
    if (interruption_.has_paused()) {
        kill_workers();  // if they are being ended
    }
}

void Agent::fence_workers() {
    context_.say(Severity::kWarning,
                 "this node's lease has expired with no reply from the coordinator: killing the workers here, since "
                 "the job may have replaced this node");
    if (state_ == State::kInRound && local_) {
        end_workers({Next::kReadyAgain, Duration::zero()});
    } else if (state_ == State::kInRound) {
        drop_session("it stopped answering heartbeats");
    }
    kill_workers();
}

// What the workers have left may still write. Once the job is over nobody goes on without this node.
bool Agent::needs_lease() const {
    if (ending_ && ending_->is_slow()) {
        return false;
    }
    const bool job_is_over = outcome_ && !outcome_->over.without_quorum;
    const bool families = ending_ && ending_->families_have_grace() && !job_is_over;
    const bool starting = state_ == State::kInRound && round_.workers().any_not_started();  // a preloader takes seconds
    return round_.workers().any_working() || families || starting;
}

// The workers of a final round keep their grace period, since nobody waits to replace them.
bool Agent::round_is_broken() const {
    return state_ == State::kInRound ? round_.has_failed()
                                     : state_ == State::kEnding && !interruption_.in_final_round();
}

void Agent::drop_session(const std::string& why) {
    context_.emit(DropSession{why});
    on_session_down({why});
}

// ---- a round -----------------------------------------------------------------------------------------------------

void Agent::on_store_prepared(const StorePrepared& event) {
    if (state_ == State::kPreparing) {
        state_ = State::kWaiting;
        store_.prepared(event.port);
        round_.say_ready(context_, event.port, hardware_);
    }
}

void Agent::on_hardware_checked(const wire::HardwareFault& fault) {
    const bool has_changed = std::exchange(hardware_, fault).text != fault.text;
    if (leaves_for(fault)) {
        leave_as_faulty(fault.text, true);
        return;
    }
    if (!fault.text.empty() && (has_changed || fault.is_new)) {
        context_.say(Severity::kWarning, "hardware fault: " + fault.text);
    }
    if (state_ == State::kAwaitingVerdict || (state_ == State::kWaiting && has_changed)) {
        round_.say_ready(context_, store_.port(), hardware_);
    }
}

// The program may run in spite of a fault that it began with, so it gets a second try.
bool Agent::leaves_for(const wire::HardwareFault& fault) const {
    const JobSettings& terms = context_.settings.terms;
    const bool has_had_its_try = round_.has_failed() && (job_.round > 1 || terms.max_restarts == 0);
    return context_.settings.is_replaceable_pod && terms.node_failure_limit > 0 && !fault.text.empty() && idle() &&
           ((fault.is_new && (stopped_for_failure_ || round_.has_failed())) || has_had_its_try);
}

void Agent::on_assignment(const wire::Assignment& assignment) {
    const bool ready = state_ == State::kWaiting || state_ == State::kAwaitingVerdict;
    if (!ready || assignment.generation <= round_.generation()) {
        return;
    }
    stop_notice_.say_now(context_);
    if (lease_.begin_round(context_, assignment, local_)) {
        state_ = State::kInRound;
        interruption_.begin_round(context_, assignment.config.is_final);
        search_.begin_round(assignment.config.is_final);
        remember_job(assignment.restart_count, assignment.restart_ages, assignment.record);
        job_.round = assignment.round();
        fault_.clear();
        stopped_for_failure_ = false;
        planned_stop_ = {};
        store_.begin_round(assignment, context_.now);
        round_.begin(context_, assignment, job_.id);
    } else if (Interruption::is_tolerated(context_)) {
        held_assignment_ = assignment;
    } else if (local_) {  // this process was stopped: it asks for another round
        context_.send(wire::Ready{assignment.generation, store_.port(), {}, {}});
    } else {
        drop_session("its assignment to round " + std::to_string(assignment.round()) + " came too late");
    }
}

// A spare may be the only one that is left to tell the next coordinator how much of the budget has been used.
void Agent::on_propose(const wire::Propose& propose) {
    if (propose.agreed && propose.config.revision == 0) {  // a revision only names voters
        remember_job(propose.restart_count, propose.restart_ages, propose.record);
    }
}

void Agent::remember_job(int restart_count, const std::vector<Duration>& restart_ages,
                         const std::optional<wire::JobRecord>& record) {
    if (record) {
        ledger_.follow_round(*record, context_.now);
    }
    search_.become_member();
    job_.restart_count = restart_count;
    job_.restarts_at.clear();
    for (const Duration age : restart_ages) {
        job_.restarts_at.push_back(context_.now - age);
    }
}

// All nodes know the same steps. Two of them tell, since one may be the node that is lost.
void Agent::on_progress_seen(const wire::RoundProgress& progress) {
    if (idle()) {
        return;
    }
    ledger_.note_progress(progress, context_.now);
    if (const std::optional<wire::StepPace>& pace = progress.pace) {  // this node's pauses stand for the job's
        ledger_.note_steps();
        pace->is_reporting && pace->is_paused ? ledger_.begin_standstill(pace->since_step, context_.now)
                                              : ledger_.end_standstill(context_.now);
    }
    const bool is_of_this_node = progress.forked || progress.fork_differs || progress.pace || progress.rank_in_shutdown;
    if (session_ == Session::kGreeted && (round_.group_rank() < 2 || is_of_this_node)) {
        context_.send(progress);
    }
}

void Agent::on_notice(const wire::Notice& notice) {
    if (notice.lacks_nodes) {
        departure_.on_lack_of_nodes();
        return;
    }
    if (notice.record) {
        ledger_.adopt_if_later(*notice.record, context_.now);
    }
    if (notice.settings) {
        context_.settings.terms.adopt(*notice.settings);
    }
    if (notice.wants_snapshots) {
        context_.emit(WriteSnapshots{});
    }
    if (notice.is_recipient) {
        fault_ = notice.message.line();
    }
    if (notice.cause) {
        stop_notice_.drop();
    }
    if (!notice.common || !is_said_elsewhere()) {
        context_.say(notice.warning ? Severity::kWarning : Severity::kInfo, notice.message);
    }
}

// By the coordinator's own node, on the same console.
bool Agent::is_said_elsewhere() const {
    return context_.settings.one_console && session_ == Session::kGreeted && !local_;
}

void Agent::on_store_used(const StoreUsed& event) {
    if (state_ == State::kInRound) {
        context_.send(store_.clients(event, round_.generation(), context_.now));
    }
}

// It counts also while ending: another node may have noticed the same hang a moment before.
void Agent::on_workers_hung(const WorkersHung& event) {
    if (!idle()) {
        round_.on_workers_hung(context_, event);
    }
    if (held_stop_) {
        end_round(*std::exchange(held_stop_, std::nullopt));
    }
}

void Agent::on_stop(const wire::Stop& stop) {
    if (held_assignment_ && held_assignment_->generation == stop.generation) {
        held_assignment_.reset();
        const WorkerGroup& workers = round_.workers();
        context_.send(
            wire::Ready{stop.generation, store_.port(), {}, workers.released(), {}, workers.most_rounds_of_released()});
    } else if (state_ == State::kWaiting && context_.settings.node.has_check && stop.generation > round_.generation()) {
        state_ = State::kPreparing;
        context_.emit(CloseStore{});
        context_.emit(PrepareStore{});
    }
    if (stop.generation != round_.generation()) {
        return;
    }
    if (ending_ && stop.last) {
        ending_->extend_for_last_round(context_.now + last_grace(context_.settings), last_flag(context_.settings));
    }
    if (state_ != State::kInRound) {
        return;
    }
    if (!is_said_elsewhere()) {
        stop_notice_.on_stop(context_, job_.round, stop);
    }
    if (stop.trace && round_.runs() && !round_.traced()) {
        held_stop_ = stop;
        context_.emit(TakeTraces{});
    } else {
        end_round(stop);
    }
}

void Agent::end_round(const wire::Stop& stop) {
    stopped_for_failure_ = stop.reason == wire::StopReason::kFailure;
    if (stop.last) {
        end_workers({Next::kVerdict, last_grace(context_.settings), last_flag(context_.settings)});
        return;
    }
    const WorkerEnding::Order planned{Next::kReadyAgain, grace_after(stop.signal), GraceFlag::kShutdownTimeout,
                                      stop.why, signal_for_workers(context_.settings, stop.signal)};
    WorkerEnding::Order order = stopped_for_failure_ ? after_failure(Next::kReadyAgain, stop.why) : planned;
    order.ends_processes = stop.ends_processes;
    end_workers(order);
}

// ---- ending the workers ------------------------------------------------------------------------------------------

WorkerEnding::View Agent::view() {
    return {context_, round_, stop_signals_.any()};
}

WorkerEnding::Order Agent::after_failure(Next next, std::string why) const {
    const AgentSettings& settings = context_.settings;
    WorkerEnding::Order order{next, settings.restart_grace, GraceFlag::kRestartGrace, std::move(why)};
    if (settings.waits_for_saves && settings.shutdown_timeout > settings.restart_grace) {
        order.grace_of_waiters = std::exchange(order.grace, settings.shutdown_timeout);
    }
    return order;
}

// `signal` has stopped this node or another; 0: none has.
Duration Agent::grace_after(int signal) const {
    const AgentSettings& settings = context_.settings;
    const bool may_warn = settings.uses_early_warning && signal_for_workers(settings, signal) == signal;
    return may_warn && settings.ends_at
               ? grace_before_limit(settings.shutdown_timeout, *settings.ends_at - context_.now)
               : settings.shutdown_timeout;
}

void Agent::end_workers(const WorkerEnding::Order& order) {
    if (order.next != Next::kFinish && resume_leaving()) {
        return;  // the round has ended before the checkpoint
    }
    const bool is_stop = outcome_ && is_stopped_by_signal(outcome_->over);
    tell_round_of(is_stop ? held_exits_.release_as_stopped(context_.now) : held_exits_.release(context_.now));
    state_ = State::kEnding;
    held_stop_.reset();
    checkpoint_.stop_waiting(context_);
    planned_stop_ = {};
    search_.end();
    round_.stop();
    ledger_.stop_round(context_.now);
    ending_.emplace(view(), order);
    go_on_if_ended();
}

void Agent::kill_workers() {
    if (ending_) {
        ending_->kill(view());
    }
}

void Agent::on_worker_started(const WorkerStarted& event) {
    round_.workers().started(event.local_rank, event.pid);
    held_exits_.on_worker_started(context_.now);
    if (ending_ && round_.workers().runs(event.local_rank)) {
        ending_->on_late_start(context_, event.local_rank);
    } else if (interruption_.has_paused()) {
        context_.emit(PauseWorkers{true});
    }
}

void Agent::on_worker_ended(const WorkerEnded& event) {
    if (event.lingers) {
        round_.on_worker_lingers(context_, event);
        return;
    }
    if (round_.runs() && !planned_stop_.explains(event, context_.now) && held_exits_.hold(context_, event)) {
        return;
    }
    round_.on_worker_ended(context_, event);
    if (ending_) {
        ending_->on_worker_ended(view(), event);
        go_on_if_ended();
    }
}

void Agent::tell_round_of(const std::vector<WorkerEnded>& exits) {
    for (const WorkerEnded& ended : exits) {
        round_.on_worker_ended(context_, ended);
    }
}

void Agent::on_worker_released(const WorkerReleased& event) {
    if (!ending_ || !ending_->awaits_release() || event.generation != round_.generation().number()) {
        return;
    }
    if (!event.doubt.empty()) {
        ending_->on_state_in_doubt(view(), event);
        return;
    }
    round_.workers().released(event.local_rank);
    ending_->on_worker_gone(view());
    go_on_if_ended();
}

void Agent::on_worker_seen(const WorkerSeen& event) {
    if (ending_) {
        give_up_on(ending_->on_worker_seen(view(), event));
    }
}

void Agent::on_saves_seen(const SavesSeen& event) {
    if (ending_) {
        ending_->on_saves_seen(view(), event);
    }
}

void Agent::on_swept(const Swept& event) {
    if (!event.out_of_reach.empty()) {
        context_.say(Severity::kWarning,
                     "a worker left " + event.out_of_reach +
                         ", which belongs to another user; ddlaunch cannot stop it, so it keeps running");
    }
    if (ending_) {
        ending_->on_swept(event, context_.now);
        go_on_if_ended();
    }
}

// After the last round the store stays open: other nodes' workers may need it while they save their state.
void Agent::go_on_if_ended() {
    if (!ending_->done()) {
        return;
    }
    const Next next = ending_->next();
    ending_.reset();
    lease_.end_round();
    interruption_.end_round(context_);
    round_.swept();
    ledger_.end_round(context_.now);
    switch (next) {
        case Next::kReadyAgain:
            state_ = State::kPreparing;
            context_.emit(CloseStore{});
            context_.emit(PrepareStore{});
            break;
        case Next::kSeek:
            context_.emit(CloseStore{});
            seek();
            break;
        case Next::kVerdict:
            state_ = State::kAwaitingVerdict;
            context_.settings.checks_hardware ? context_.emit(CheckHardware{})
                                              : round_.say_ready(context_, store_.port(), {});
            break;
        case Next::kFinish:
            outcome_->leaving ? retire() : finish();
            break;
    }
}

// ---- leaving -----------------------------------------------------------------------------------------------------

void Agent::on_signal(const SignalCame& event) {
    const std::vector<int>& forwarded = context_.settings.forward_signals;
    if (std::find(forwarded.begin(), forwarded.end(), event.signal) != forwarded.end()) {
        forward(event);
        return;
    }
    request_ = event.request;
    const StopSignals::Meaning meaning = stop_signals_.next(event.signal, context_.now);
    if (meaning == StopSignals::Meaning::kKill) {
        departure_.stop_waiting();
        if (resume_leaving()) {
            kill_workers();
        } else if (ending_) {
            ending_->hurry(view());
        } else if (state_ != State::kStaying) {
            leave_by_signal(event.signal, {.grace = Duration::zero()});
        }
    } else if (meaning == StopSignals::Meaning::kStop) {
        on_stop_signal(event);
    } else if (meaning == StopSignals::Meaning::kRequest) {
        context_.say(Severity::kWarning,
                     {.what = signal_name(event.signal), .why = "this node is already leaving", .remedy = kHowToKill});
    }
}

void Agent::on_stop_signal(const SignalCame& event) {
    const Duration grace = grace_after(event.signal);
    departure_.on_signal(context_, event, grace);
    const bool is_relayed = planned_stop_.has_relayed(event.signal);
    const bool job_ends = state_ == State::kAwaitingVerdict || (ending_ && ending_->next() == Next::kVerdict);
    const bool has_finished = state_ == State::kInRound && round_.workers().all_succeeded() && !is_relayed;
    if ((job_ends || has_finished) && session_ == Session::kGreeted) {
        // The end of the job is the answer.
        context_.send(wire::Leaving{event.signal, "", false, request_, event.job_stops, has_finished});
        const bool is_quiet = !request_.empty() || (has_finished && context_.settings.stops_in_one_line());
        UserMessage line{.what = signal_name(event.signal), .why = "the job is already ending", .remedy = kHowToKill};
        if (has_finished) {
            departure_.await_verdict();
            line.why = "the workers here have finished, so this node waits for the job's result";
            line.remedy = "send another signal to leave now";
        }
        context_.say(is_quiet ? Severity::kDebug : Severity::kWarning, line);
    } else if (is_relayed || !checkpoint_.ask(context_, round_, event, grace)) {
        obey_stop_signal(event.signal, event.catcher, {.grace = grace});
    }
}

// Workers that have just been started know no signal yet, and those that are being ended have had theirs.
void Agent::forward(const SignalCame& event) {
    const int signal = event.signal;
    const bool runs = round_.runs() && round_.workers().any_running();
    planned_stop_.forward(context_, round_, signal, is_handled_by_program(event.catcher));
    if (LastCheckpoint::ask_for_snapshot(context_, round_, event)) {
        return;
    }
    const bool is_speaker = !context_.settings.one_console || round_.group_rank() <= 0;
    if (is_speaker && said_signals_.insert(runs ? signal : -signal).second) {
        context_.say(Severity::kInfo, signal_name(signal) + (runs ? ": passed on to the workers"
                                                                  : ": not passed on, because no workers are running"));
    }
}

// If Slurm has signalled the workers first, their handlers may have ended all of them already. If the exits have been
// reported, the coordinator has judged them, and this node must not cut short a planned stop by leaving.
bool Agent::is_handled_by_program(SignalCatcher catcher) const {
    const std::size_t exits = held_exits_.exits_with_a_code();
    const bool have_all_exited = exits == round_.workers().running().size() && (exits > 0 || round_.has_failed());
    return catcher == SignalCatcher::kProgram || (catcher == SignalCatcher::kNone && have_all_exited);
}

void Agent::obey_stop_signal(int signal, SignalCatcher catcher, const WorkerEnding::Order& order) {
    if (request_.empty() &&
        planned_stop_.take_stop_signal(context_, round_, signal, is_handled_by_program(catcher), order.grace)) {
        tell_round_of(held_exits_.release(context_.now));
    } else {
        leave_by_signal(signal, order);
    }
}

void Agent::end_wait_for_checkpoint() {
    const SignalCatcher catcher = checkpoint_.catcher_while_waiting().value_or(SignalCatcher::kNone);
    if (const std::optional<Duration> grace = checkpoint_.stop_waiting(context_)) {
        obey_stop_signal(SIGTERM, catcher, {.grace = *grace, .announced = true});
    }
}

void Agent::judge_held_exits() {
    switch (held_exits_.meaning(context_.now, checkpoint_.catcher_while_waiting())) {
        case HeldExits::Meaning::kUndecided:
            break;
        case HeldExits::Meaning::kOwnExits:
            tell_round_of(held_exits_.release(context_.now));
            break;
        case HeldExits::Meaning::kStopped:
            end_wait_for_checkpoint();
            break;
    }
}

void Agent::on_step_order(const wire::StepOrder& order) {
    if (checkpoint_.on_order(context_, round_, order)) {
        end_wait_for_checkpoint();
    }
}

// Its word counts also when it has died since: it was said before.
void Agent::on_worker_judged(const WorkerJudged& event) {
    if (outcome_ || round_.generation().counter == 0) {
        return;
    }
    const int rank = event.local_rank < 0 ? -1 : round_.rank_of(event.local_rank);
    if (event.verdict.kind == wire::VerdictKind::kDoNotRetry) {
        if (session_ == Session::kGreeted) {
            context_.send(wire::DoNotRetry{round_.generation(), rank, event.verdict.why});
        }
        return;
    }
    leave_as_faulty("rank " + std::to_string(rank) + " reported its node as faulty: " + event.verdict.why);
}

void Agent::leave_as_faulty(const std::string& fault, bool by_hardware) {
    if (outcome_) {
        return;
    }
    fault_ = fault;
    static_cast<void>(stop_signals_.next(SIGTERM, context_.now));  // the next one is the second
    const std::string why = "node " + context_.settings.node.name + " was removed as faulty: " + fault;
    leave({SIGTERM, fault, by_hardware}, own_verdict(kExitTooFewNodes, why), why, after_failure(Next::kFinish, ""));
}

void Agent::on_system_failed(const SystemFailed& event) {
    if (session_ == Session::kGreeted && !outcome_) {  // the others need not wait for a node that is not coming
        context_.send(
            wire::Unable{context_.settings.terms.job_id, context_.settings.node.name, kExitInternal, event.what});
    }
    finish_with(own_verdict(kExitInternal, event.what));
}

// Obeys a signal that was put off for a checkpoint, a planned stop or the verdict. False: there is none.
bool Agent::resume_leaving() {
    const std::optional<Duration> for_checkpoint = checkpoint_.stop_waiting(context_);
    if (const int signal = departure_.take_put_off_signal(); signal != 0 && !outcome_) {
        leave_by_signal(signal, {.grace = context_.settings.restart_grace, .announced = true});
        return true;
    }
    const int signal = for_checkpoint ? SIGTERM : planned_stop_.take_put_off_signal();
    if (signal != 0) {
        const Duration grace = for_checkpoint.value_or(planned_stop_.time_left(context_.now).value_or(Duration()));
        leave_by_signal(signal, {.grace = grace, .announced = true});
    }
    return signal != 0;
}

void Agent::leave_by_signal(int signal, const WorkerEnding::Order& order) {
    const int exit_code = round_.generation().counter > 0 ? kExitStopped : kExitSignalBase + signal;
    const std::string name = signal_name(signal);
    leave({signal, "", false, request_, departure_.job_stops()}, own_verdict(exit_code, "stopped by " + name),
          request_.empty() ? "received " + name : "received a stop or drain request", order);
}

// For this node alone, as far as it can know.
void Agent::leave(const wire::Leaving& word, wire::JobOver over, const std::string& cause, WorkerEnding::Order order) {
    if (session_ == Session::kGreeted) {
        context_.send(word);
    }
    if (!outcome_) {
        over.signal = word.signal;
        outcome_ = Outcome{.over = std::move(over), .known_at = context_.now, .leaving = true};
    }
    const bool by_command = !request_.empty();
    const bool was_signalled = !by_command && word.unfit.empty();
    const std::string hint = was_signalled ? kHowToKill : "";
    const bool is_told_by_another_line =
        by_command || order.announced || (context_.settings.stops_in_one_line() && word.signal == SIGTERM);
    const bool is_quiet = is_told_by_another_line && word.unfit.empty();
    const Severity severity = is_quiet ? Severity::kDebug : Severity::kWarning;
    if (ending_) {
        ending_->finish_instead(view());
        context_.say(severity,
                     {.what = cause, .outcome = "this node leaves once its workers have ended", .remedy = hint});
        return;
    }
    const std::size_t running = round_.workers().running().size();
    const std::string limit = ", with " + std::to_string(static_cast<int>(seconds(order.grace))) + " s to exit";
    const std::string ending = "stopping " + std::to_string(running) + (running == 1 ? " worker" : " workers") +
                               (order.announced ? "" : limit);
    context_.say(severity, {.what = cause,
                            .outcome = running == 0 ? "this node leaves the job" : ending,
                            .remedy = running == 0 || order.announced ? "" : hint});
    order.signal = word.signal;
    // A command's line does not name the grace period, so workers that take long get a line of their own.
    order.announced = !by_command || context_.settings.stops_in_one_line();
    end_workers(order);
}

// Gives this node's vote to the coordinator, now that nothing of a round runs here.
void Agent::retire() {
    const bool stays = departure_.begin_stay(context_, round_.generation());
    if (session_ == Session::kGreeted) {
        wire::Retire word;
        word.stays = stays;
        context_.send(std::move(word));
    }
    if (!stays) {
        finish();
        return;
    }
    state_ = State::kStaying;
    if (search_.member()) {  // A spare gives the same code as the members, even if no verdict reaches it.
        outcome_->over.exit_code = kExitStopped;
    }
    if (session_ != Session::kGreeted) {
        lease_.stop_beats();
        departure_.on_coordinator_lost(context_);
    }
    if (session_ == Session::kUp) {
        greet();
    }
}

void Agent::finish_with(wire::JobOver over) {
    outcome_ = Outcome{std::move(over), context_.now};
    if (ending_) {
        ending_->finish_instead(view());
    } else {
        end_workers({.next = Next::kFinish,
                     .grace = planned_stop_.time_left(context_.now).value_or(grace_after(outcome_->over.signal)),
                     .signal = signal_for_workers(context_.settings, outcome_->over.signal)});
    }
}

// A process that outlives SIGKILL sits in the kernel: nothing can be done about it from here.
void Agent::give_up_on(const std::optional<std::string>& unkillable) {
    if (unkillable) {
        const std::string why = *unkillable +
                                " is still running after SIGKILL (uninterruptible sleep?); "
                                "--teardown-timeout sets how long it is waited for";
        outcome_ = Outcome{own_verdict(kExitInternal, why), context_.now};
        ending_.reset();
        finish();
    }
}

void Agent::finish() {
    state_ = State::kOver;
    wire::JobOver& over = outcome_->over;
    if (over.deaths.empty()) {  // otherwise the report tells of the failure
        stop_notice_.say_now(context_);
    }
    for (wire::Death& death : over.deaths) {  // the workers may have taken long to end
        death.age += context_.now - outcome_->known_at;
    }
    if (!over.account) {
        over.account = ledger_.account(context_.now, over.exit_code == 0 || !over.deaths.empty());
    }
    const bool has_told_coordinator = outcome_->leaving && fault_.empty();
    context_.emit(Report{over, is_said_elsewhere() && (!over.without_quorum || has_told_coordinator)});
    context_.emit(Finish{over.exit_code});
}

// An end that no coordinator has decided: the job may go on elsewhere.
wire::JobOver Agent::own_verdict(int exit_code, std::string why) const {
    wire::JobOver over;
    over.exit_code = exit_code;
    over.origin = wire::ExitOrigin::kLauncher;
    over.why = std::move(why);
    over.restart_count = job_.restart_count;
    over.without_quorum = true;
    return over;
}

}  // namespace ddl::core
