#include "core/agent/local_planned_stop.hpp"

#include <algorithm>

#include "core/agent/stop_signals.hpp"

namespace ddl::core {

// A second copy of a signal could interrupt the save that the first has begun, so a relayed signal is left out once.
void LocalPlannedStop::pass_on(AgentContext& context, const LocalRound& round, int signal) {
    if (!has_relayed(signal) && round.runs() && round.workers().any_running()) {
        context.emit(SignalWorkers{round.workers().running(), signal, true});
    }
    signal_ = signal;
    passed_on_at_ = context.now;
    is_relayed_ = false;
}

void LocalPlannedStop::forward(AgentContext& context, const LocalRound& round, int signal, bool is_handled) {
    pass_on(context, round, signal);
    if (is_handled && context.settings.is_under_slurm) {
        round.send_if_running(context, wire::AdvanceSignal{round.generation(), signal});
    }
}

// A job that can do without a node must go on if only that node was told to stop, so there each node leaves alone.
bool LocalPlannedStop::take_stop_signal(AgentContext& context, const LocalRound& round, int signal, bool is_handled,
                                        Duration grace) {
    const AgentSettings& settings = context.settings;
    const bool begins_stop = is_handled && settings.is_under_slurm && settings.needs_all_nodes && round.runs() &&
                             !round.workers().any_not_started() && grace > Duration::zero();
    if (!begins_stop && !has_relayed(signal)) {
        return false;
    }
    pass_on(context, round, signal);
    round.send_if_running(context, wire::AdvanceSignal{round.generation(), signal, true});
    put_off_signal_ = signal;
    begin(context, grace);
    return true;
}

void LocalPlannedStop::on_order(AgentContext& context, const LocalRound& round, const wire::AdvanceSignal& order) {
    if (order.generation != round.generation()) {
        return;
    }
    if (order.signal != signal_ || context.now - passed_on_at_ > kTimeToAnswerSignal) {
        pass_on(context, round, order.signal);
        is_relayed_ = true;
    }
    if (order.is_stop) {
        begin(context, context.settings.shutdown_timeout);
    }
}

// srun would wait for a save until the time limit. So the usual grace applies only if the user has chosen it.
void LocalPlannedStop::begin(const AgentContext& context, Duration grace) {
    const AgentSettings& settings = context.settings;
    if (settings.uses_early_warning) {
        const Duration left = settings.ends_at ? *settings.ends_at - context.now : Duration::max();
        grace = std::max(grace, std::min(grace_before_limit(kTimeToAnswerSignal, left), left - kTimeForTheScript));
    }
    deadline_ = deadline_.value_or(context.now + grace);
}

void LocalPlannedStop::proceed(AgentContext& context, LocalRound& round) const {
    const WorkerGroup& workers = round.workers();
    if (!deadline_ || !round.runs() ||
        (context.now < *deadline_ && (workers.any_running() || workers.any_not_started()))) {
        return;
    }
    WorkersHung overdue;
    for (const int local_rank : workers.running()) {
        overdue.workers.push_back({local_rank, "its time for saving is up"});
    }
    round.on_workers_hung(context, overdue);
    round.send_if_running(context, wire::Finished{round.generation()});
    round.stop();
}

bool LocalPlannedStop::explains(const WorkerEnded& ended, Instant now) const {
    return deadline_ || (signal_ != 0 && !ended.signalled && now - passed_on_at_ <= kTimeToAnswerSignal);
}

std::optional<Duration> LocalPlannedStop::time_left(Instant now) const {
    return deadline_ ? std::optional(std::max(*deadline_ - now, Duration::zero())) : std::nullopt;
}

}  // namespace ddl::core
