// One node's round: its workers start, stay, fail or succeed.

#include <algorithm>
#include <csignal>
#include <string>
#include <utility>
#include <vector>

#include "base/text.hpp"
#include "core/agent/agent.hpp"
#include "core/rounds/first_cause.hpp"
#include "core/rounds/restart_policy.hpp"
#include "core/rounds/traces.hpp"

namespace ddl::core {
namespace {

// By then workers have connected to their store, unless they are slow to start or something is in their way.
constexpr auto kWorkersHaveCome = std::chrono::seconds(30);

}  // namespace

void Agent::heard(const wire::Assignment& assignment) {
    if (state_ != State::kWaiting || assignment.generation <= generation_ || !may_run(assignment)) {
        return;
    }
    state_ = State::kRunning;
    generation_ = assignment.generation;
    group_rank_ = assignment.group_rank;
    base_rank_ = assignment.base_rank;
    has_job_ = true;
    remember_restarts(assignment.restart_count, assignment.restart_ages);
    deaths_.clear();
    for (const wire::Trace& trace : std::exchange(traces_, {})) {  // had the job ended, its report would tell
        say(Severity::kWarning, "before the restart: " + describe(trace));
    }
    clean_ = false;
    round_began_ = now_;
    last_success_.reset();
    look_at_store_.reset();
    if (assignment.serves_store && assignment.group_world_size > 1) {
        store_text_ = host_and_port(assignment.master_addr, assignment.master_port);
        look_at_store_ = now_ + kWorkersHaveCome;
    }
    begin_round(assignment);
}

// A spare may be the only one that is left to tell the next coordinator how much of the budget has been used.
void Agent::heard(const wire::Propose& propose) {
    if (propose.agreed) {
        has_job_ = true;
        remember_restarts(propose.restart_count, propose.restart_ages);
    }
}

void Agent::remember_restarts(int count, const std::vector<Duration>& ages) {
    restart_count_ = count;
    restarts_at_.clear();
    for (const Duration age : ages) {
        restarts_at_.push_back(now_ - age);
    }
}

// A worker that has died since it was promised leaves its rank to nobody: the round fails at once, and the next is told
// the truth.
void Agent::begin_round(const wire::Assignment& assignment) {
    const std::vector<int> promised = std::exchange(kept_, {});
    std::vector<int> dead;
    for (const int local_rank : promised) {
        if (group_.state(local_rank) != WorkerGroup::State::kRunning) {
            dead.push_back(local_rank);
        }
    }
    if (group_.size() == 0) {
        group_ = WorkerGroup(settings_.node.workers);
    }
    group_.begin_round();
    effects_.emplace_back(StartWorkers{assignment, job_id_, group_.running()});
    for (const int local_rank : dead) {
        wire::Death death = death_of(local_rank, wire::DeathKind::kExited, 1);
        death.message = "it died between two rounds";
        note_death(std::move(death));
    }
}

void Agent::heard(const wire::Stop& stop) {
    if (stop.generation != generation_) {
        return;
    }
    if (state_ == State::kEnding && stop.last && next_ == Next::kReadyAgain && kill_at_ && !breaking_) {
        kill_at_ = std::max<Instant>(*kill_at_, now_ + last_grace());
        by_restart_grace_ = false;
        return;
    }
    if (state_ != State::kRunning && state_ != State::kFinished) {
        return;
    }
    if (!is_said_elsewhere()) {
        say(Severity::kWarning, "stopping round " + std::to_string(generation_.number()) + ": " + stop.why);
    }
    if (stop.trace && state_ == State::kRunning && traces_.empty()) {
        held_stop_ = stop;
        effects_.emplace_back(TakeTraces{});
    } else {
        end_round(stop);
    }
}

// After the last failure nothing waits for the workers, so that they may save what they have.
void Agent::end_round(const wire::Stop& stop) {
    if (stop.last) {
        end_workers(Next::kVerdict, last_grace(), SIGTERM, stop.why);
        return;
    }
    const bool failure = stop.reason == wire::StopReason::kFailure;
    end_workers(Next::kReadyAgain, failure ? settings_.restart_grace : settings_.shutdown_timeout, SIGTERM, stop.why);
    by_restart_grace_ = failure;
}

// --restart-grace=0 asks for no grace at all.
Duration Agent::last_grace() const {
    const Duration restart = settings_.restart_grace;
    return restart == Duration::zero() ? restart : std::max(restart, settings_.shutdown_timeout);
}

void Agent::on(const WorkerStarted& event) {
    group_.started(event.local_rank, event.pid);
    if (state_ == State::kEnding && group_.state(event.local_rank) == WorkerGroup::State::kRunning) {
        ending_ = Ending::kWorkers;  // it was being started when the end was decided
        sweep_at_.reset();
        effects_.emplace_back(SignalWorkers{{event.local_rank}, killed_ ? SIGKILL : SIGTERM});
    }
}

void Agent::on(const StartFailed& event) {
    if (group_.state(event.local_rank) != WorkerGroup::State::kNotStarted ||
        group_.start_failed(event.local_rank) != WorkerGroup::State::kFailed) {
        return;
    }
    wire::Death death = death_of(event.local_rank, wire::DeathKind::kStartFailed, event.error);
    death.message = event.what;
    note_death(std::move(death));
}

void Agent::on(const WorkerEnded& event) {
    if (group_.state(event.local_rank) != WorkerGroup::State::kRunning) {
        return;
    }
    const bool success = !event.signalled && event.status == 0;
    const WorkerGroup::State state = group_.ended(event.local_rank, success, event.stopped);
    // One that had failed before it was stopped may be the cause of what the others died of.
    const bool had_failed = state == WorkerGroup::State::kStopped && event.error_age;
    if (state == WorkerGroup::State::kFailed || had_failed) {
        const wire::DeathKind kind = !event.signalled      ? wire::DeathKind::kExited
                                     : event.out_of_memory ? wire::DeathKind::kOutOfMemory
                                                           : wire::DeathKind::kSignalled;
        wire::Death death = death_of(event.local_rank, kind, event.status);
        death.memory_ran_out = event.out_of_memory && !event.signalled;
        death.message = event.message;
        death.stderr_tail = event.stderr_tail;
        death.error_file = event.error_file;
        death.log_file = event.log_file;
        death.age =
            had_failed ? *event.error_age : std::min<Duration>(event.error_age.value_or(Duration{}), kSlowestExit);
        death.told_to_end = had_failed;
        death.ran_on = had_failed && event.ran_on;
        note_death(std::move(death));
    }
    // The others may have needed it.
    if (state == WorkerGroup::State::kSucceeded && (group_.succeeded() == 1 || !event.message.empty())) {
        wire::Death exit = death_of(event.local_rank, wire::DeathKind::kExited, 0);
        exit.message = event.message;
        exit.stderr_tail = event.stderr_tail;
        exit.error_file = event.error_file;
        deaths_.emplace_back(std::move(exit), now_ - event.error_age.value_or(Duration::zero()));
    }
    if (state_ == State::kEnding && ending_ == Ending::kWorkers && still_to_end().empty()) {
        workers_gone();
    } else if (state_ == State::kRunning && state == WorkerGroup::State::kSucceeded) {
        check_success();
    }
}

void Agent::on(const WorkerRegistered& event) {
    group_.registered(event.local_rank, event.stays);
}

void Agent::on(const WorkerReleased& event) {
    const bool asked = state_ == State::kEnding && ending_ == Ending::kWorkers && breaking_;
    if (!asked || event.generation != generation_.number()) {
        return;
    }
    group_.released(event.local_rank);
    if (still_to_end().empty()) {
        workers_gone();
    }
}

void Agent::on(const WorkerWroteCheckpoint& event) {
    if (state_ == State::kRunning && event.generation == generation_.number()) {
        send(wire::CheckpointDone{generation_});
    }
}

// Its word counts also when it has died since: it was said before.
void Agent::on(const WorkerJudged& event) {
    const int rank = base_rank_ + event.local_rank;
    if (over_ || generation_.counter == 0) {
        return;
    }
    if (event.verdict.kind == wire::VerdictKind::kDoNotRetry) {
        if (session_ && greeted_) {
            send(wire::InVain{generation_, rank, event.verdict.why});
        }
        return;
    }
    static_cast<void>(stop_signals_.next(SIGTERM, now_));  // the next one is the second
    const std::string unfit = "its rank " + std::to_string(rank) + " holds it for unfit: " + event.verdict.why;
    Departure departure;
    departure.word.signal = SIGTERM;
    departure.word.unfit = unfit;
    departure.exit_code = kExitTooFewNodes;
    departure.why = departure.cause = "node " + settings_.node.name + " takes no further part: " + unfit;
    departure.grace = settings_.restart_grace;
    leave(departure);
}

// They die with the round; whoever hangs leaves none by itself. On another node the same hang may have been noticed a
// moment before.
void Agent::on(const WorkersHung& event) {
    if (state_ != State::kRunning && state_ != State::kFinished && state_ != State::kEnding) {
        return;
    }
    if (traces_.empty()) {  // the first look tells most
        traces_ = event.traces;
    }
    for (const Hung& hung : event.workers) {
        if (group_.state(hung.local_rank) != WorkerGroup::State::kRunning) {
            continue;
        }
        group_.registered(hung.local_rank, false);
        wire::Death death = death_of(hung.local_rank, wire::DeathKind::kHung, hung.stopped ? SIGSTOP : SIGABRT);
        death.message = hung.what + (hung.stopped ? "; it was stopped by a signal" : "");
        death.age = hung.ago;
        note_death(std::move(death));
    }
    if (held_stop_) {
        end_round(*std::exchange(held_stop_, std::nullopt));
    }
}

void Agent::on(const WorkersSilent& event) {
    if (state_ == State::kRunning) {
        send(wire::Silent{generation_, event.lasted});
    }
}

void Agent::on(const WorkersQuiet& event) {
    if (state_ == State::kRunning) {
        send(wire::Quiet{generation_, event.over, event.lasted, event.usual});
    }
}

void Agent::on(const StoreUsed& event) {
    if (state_ == State::kRunning || state_ == State::kFinished) {
        send(wire::StoreClients{generation_, store_text_, now_ - round_began_, event.addresses});
    }
}

void Agent::heard(const wire::WhoRuns& question) {
    if (question.generation != generation_ || state_ != State::kRunning) {
        return;
    }
    const std::vector<int> running = group_.running();
    wire::StillRunning answer{generation_, static_cast<int>(running.size()), {}, {}};
    for (std::size_t i = 0; i < std::min(running.size(), wire::kMaxProcessesNamed); ++i) {
        answer.first.push_back({base_rank_ + running[i], group_.pid(running[i])});
    }
    answer.since_exit = last_success_ ? now_ - *last_success_ : Duration::zero();
    send(std::move(answer));
}

void Agent::note_death(wire::Death death) {
    if (state_ == State::kRunning) {
        send(wire::Failed{generation_, death});
    }
    const Instant at = now_ - death.age;
    deaths_.emplace_back(std::move(death), at);
}

void Agent::check_success() {
    last_success_ = now_;
    if (group_.all_succeeded()) {
        state_ = State::kFinished;
        send(wire::Finished{generation_});
    } else if (group_.succeeded() == 1) {
        send(wire::FirstExit{generation_});
    }
}

wire::Death Agent::death_of(int local_rank, wire::DeathKind kind, int status) const {
    wire::Death death;
    death.kind = kind;
    death.local_rank = local_rank;
    death.rank = base_rank_ + local_rank;
    death.node = settings_.node.name;
    death.pid = group_.pid(local_rank);
    death.status = status;
    return death;
}

}  // namespace ddl::core
