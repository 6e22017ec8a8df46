#include "core/agent/local_round.hpp"

#include <algorithm>
#include <csignal>

#include "base/text.hpp"
#include "core/rounds/large_job.hpp"
#include "core/stacks/threads.hpp"
#include "core/stacks/traces.hpp"

namespace ddl::core {
namespace {

wire::DeathKind kind_of_end(const WorkerEnded& event) {
    if (!event.signalled) {
        return wire::DeathKind::kExited;
    }
    if (event.after_script && event.status == SIGKILL) {  // The agent has killed it for missing a time limit.
        return wire::DeathKind::kHung;
    }
    return event.out_of_memory ? wire::DeathKind::kOutOfMemory : wire::DeathKind::kSignalled;
}

// Our own SIGKILL says nothing about the failure, and an exit with 0 comes too late to undo it.
void adopt_real_status(wire::Death& death, const WorkerEnded& event) {
    const bool was_killed_by_us = event.stopped && event.signalled && event.status == SIGKILL;
    if (!was_killed_by_us && event.status != 0) {
        death.kind = kind_of_end(event);
        death.status = event.status;
        death.lingers = false;
    }
}

}  // namespace

void LocalRound::say_ready(AgentContext& context, std::uint16_t store_port, const wire::HardwareFault& hardware) {
    promised_ = workers_.released();
    for (auto& [death, at] : deaths_) {
        death.age = context.now - at;
    }
    std::vector<wire::Death> told = deaths_to_tell(context.settings.terms, first_cause(deaths_));
    context.send(wire::Ready{generation_, store_port, std::move(told), promised_, traces_,
                             workers_.most_rounds_of_released(), hardware});
}

// A worker that has died since it was promised leaves its rank to nobody: the round fails at once, and the next is told
// the truth.
void LocalRound::begin(AgentContext& context, const wire::Assignment& assignment, const std::string& job_id) {
    phase_ = Phase::kRunning;
    generation_ = assignment.generation;
    group_rank_ = assignment.group_rank;
    base_rank_ = assignment.base_rank;
    std::vector<wire::Trace> traces = without_common_threads(std::exchange(traces_, {}));
    for (const auto& [death, at] : std::exchange(deaths_, {})) {
        if (!death.stack.frames.empty()) {
            merge(traces, {{death.rank}, death.stack});
        }
    }
    last_success_.reset();
    for (const wire::Trace& trace : traces) {  // had the job ended, its report would tell
        const std::string text = describe(trace);
        for (const std::string_view line : split(text, '\n')) {
            context.say(Severity::kWarning, "before the restart: " + std::string(line));
        }
    }
    if (workers_.size() == 0) {
        workers_ = WorkerGroup(context.settings.node.workers);
    }
    workers_.begin_round();
    if (std::exchange(number_, assignment.round()) + 1 < assignment.round()) {
        workers_.forget_rounds(assignment.state_source - base_rank_);
    }
    context.emit(StartWorkers{assignment, job_id, workers_.running()});
    for (const int local_rank : std::exchange(promised_, {})) {
        if (!workers_.runs(local_rank)) {
            wire::Death death = death_of(context, local_rank, wire::DeathKind::kExited, 1);
            death.message = "it died between two rounds";
            note_death(context, std::move(death));
        }
    }
}

void LocalRound::stop() {
    if (runs()) {
        phase_ = Phase::kOver;
    }
}

void LocalRound::swept() {
    phase_ = workers_.any_running() ? Phase::kOver : Phase::kClean;
}

void LocalRound::on_start_failed(AgentContext& context, const StartFailed& event) {
    if (workers_.state(event.local_rank) != WorkerGroup::State::kNotStarted ||
        workers_.start_failed(event.local_rank) != WorkerGroup::State::kFailed) {
        return;
    }
    wire::Death death = death_of(context, event.local_rank, wire::DeathKind::kStartFailed, event.error);
    death.message = event.what;
    note_death(context, std::move(death));
}

void LocalRound::on_worker_ended(AgentContext& context, const WorkerEnded& event) {
    if (!workers_.runs(event.local_rank)) {
        return;
    }
    // A worker that has only failed to shut down has done its part, so the round goes on as after a success.
    const bool success = (!event.signalled && event.status == 0) || event.after_script;
    const auto told = std::ranges::find_if(deaths_, [&event](const DatedDeath& dated) {
        return dated.death.lingers && dated.death.local_rank == event.local_rank;
    });
    const bool has_lingered = told != deaths_.end();
    const WorkerGroup::State state =
        workers_.ended(event.local_rank, success && !has_lingered, event.stopped && !has_lingered);
    // One that had failed before it was stopped may be the cause of what the others died of.
    const bool had_failed = state == WorkerGroup::State::kStopped && event.error_age;
    if (has_lingered) {
        adopt_real_status(told->death, event);
    } else if (state == WorkerGroup::State::kFailed || had_failed) {
        note_failure(context, event);
    } else if (state == WorkerGroup::State::kSucceeded) {
        event.after_script ? note_failure(context, event) : note_success(context, event);
        tell_of_finished_worker(context);
    }
}

void LocalRound::on_worker_lingers(AgentContext& context, const WorkerEnded& event) {
    if (workers_.runs(event.local_rank)) {
        workers_.registered(event.local_rank, false);
        note_failure(context, event);
    }
}

void LocalRound::note_failure(AgentContext& context, const WorkerEnded& event) {
    wire::Death death = death_of(context, event.local_rank, kind_of_end(event), event.status);
    death.memory_ran_out = event.out_of_memory && !event.signalled;
    death.message = event.message;
    death.stderr_tail = event.stderr_tail;
    death.stdout_tail = event.stdout_tail;
    death.stdout_unseen = event.stdout_unseen;
    death.stack = event.stack;
    death.error_file = event.error_file;
    death.log_file = event.log_file;
    death.core_dump = event.core_dump;
    death.age = event.stopped
                    ? *event.error_age
                    : std::clamp(event.error_age.value_or(Duration{}), event.dying, event.dying + kSlowestExit);
    death.told_to_end = event.stopped;
    death.ran_on = event.ran_on;
    death.may_be_old = event.may_be_old;
    death.head_start = event.head_start;
    death.lingers = event.lingers;
    death.after_script = event.after_script;
    note_death(context, std::move(death));
}

void LocalRound::note_success(AgentContext& context, const WorkerEnded& event) {
    wire::Death exit = death_of(context, event.local_rank, wire::DeathKind::kExited, 0);  // others may have needed it
    exit.message = event.message;
    exit.stderr_tail = event.stderr_tail;
    exit.stdout_tail = event.stdout_tail;
    exit.error_file = event.error_file;
    exit.may_be_old = event.may_be_old || event.ran_on;
    deaths_.push_back({std::move(exit), context.now - event.error_age.value_or(Duration::zero())});
}

void LocalRound::tell_of_finished_worker(AgentContext& context) {
    last_success_ = context.now;
    if (workers_.all_succeeded()) {
        send_if_running(context, wire::Finished{generation_});
        stop();
    } else if (workers_.succeeded() == 1) {
        send_if_running(context, wire::FirstExit{generation_});
    }
}

// Whoever hangs leaves no round by itself, so it cannot stay.
void LocalRound::on_workers_hung(AgentContext& context, const WorkersHung& event) {
    if (traces_.empty()) {  // the first look tells most
        traces_ = event.traces;
    }
    for (const Hung& hung : event.workers) {
        if (!workers_.runs(hung.local_rank)) {
            continue;
        }
        workers_.registered(hung.local_rank, false);
        wire::Death death =
            death_of(context, hung.local_rank, wire::DeathKind::kHung, hung.stopped ? SIGSTOP : SIGABRT);
        death.message = hung.what + (hung.stopped ? "; it had been suspended, as by SIGSTOP" : "");
        death.age = hung.ago;
        death.hang_limit = hung.limit;
        note_death(context, std::move(death));
    }
}

void LocalRound::on_who_runs(AgentContext& context, const wire::WhoRuns& question) const {
    if (question.generation != generation_ || !runs()) {
        return;
    }
    const std::vector<int> running = workers_.running();
    wire::StillRunning answer{generation_, static_cast<int>(running.size()), {}, {}};
    for (std::size_t i = 0; i < std::min(running.size(), wire::kMaxProcessesNamed); ++i) {
        answer.first.push_back({base_rank_ + running[i], workers_.pid(running[i])});
    }
    answer.since_exit = last_success_ ? context.now - *last_success_ : Duration::zero();
    context.send(std::move(answer));
}

void LocalRound::send_if_running(AgentContext& context, wire::Message message) const {
    if (runs()) {
        context.send(std::move(message));
    }
}

bool LocalRound::has_failed() const {
    return std::any_of(deaths_.begin(), deaths_.end(),
                       [](const DatedDeath& dated) { return !left_early(dated.death) && !dated.death.after_script; });
}

bool LocalRound::died_of_stop_signal(int local_rank) const {
    return std::any_of(deaths_.begin(), deaths_.end(), [local_rank](const DatedDeath& dated) {
        const wire::Death& death = dated.death;
        return death.local_rank == local_rank && death.kind == wire::DeathKind::kSignalled &&
               (death.status == SIGTERM || death.status == SIGINT);
    });
}

void LocalRound::note_death(AgentContext& context, wire::Death death) {
    // The coordinator acts on the first rank that has lost a peer, on the first that has failed by itself, and on the
    // first that has died after its script.
    const auto tells_the_same = [&death](const DatedDeath& earlier) {
        return !left_early(earlier.death) && earlier.death.after_script == death.after_script &&
               has_lost_a_peer(earlier.death) == has_lost_a_peer(death);
    };
    if (!is_large(context.settings.terms) || std::none_of(deaths_.begin(), deaths_.end(), tells_the_same)) {
        send_if_running(context, wire::Failed{generation_, death});
    }
    const Instant at = context.now - death.age;
    deaths_.push_back({std::move(death), at});
}

wire::Death LocalRound::death_of(const AgentContext& context, int local_rank, wire::DeathKind kind, int status) const {
    wire::Death death;
    death.kind = kind;
    death.local_rank = local_rank;
    death.rank = base_rank_ + local_rank;
    death.node = context.settings.node.name;
    death.pid = workers_.pid(local_rank);
    death.status = status;
    return death;
}

}  // namespace ddl::core
