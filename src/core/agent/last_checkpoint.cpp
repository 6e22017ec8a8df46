#include "core/agent/last_checkpoint.hpp"

#include <algorithm>
#include <csignal>

#include "base/text.hpp"

namespace ddl::core {
namespace {

constexpr int kEndingPart = 6;  // of the shutdown timeout, kept for ending the workers afterwards

}  // namespace

LastCheckpoint::LastCheckpoint(const AgentContext& context) {
    const AgentSettings& settings = context.settings;
    if (settings.ends_at && settings.end_notice > Duration::zero() &&
        context.now < *settings.ends_at - settings.end_notice) {
        announce_end_at_ = *settings.ends_at - settings.end_notice;
    }
}

bool LastCheckpoint::ask(AgentContext& context, const LocalRound& round, const SignalCame& event, Duration grace) {
    const bool may_save = event.coordinated_round || (event.asks && round.runs());
    if (!may_save || event.signal != SIGTERM || grace == Duration::zero()) {
        return false;
    }
    const Duration left = grace - context.settings.shutdown_timeout / kEndingPart;
    wait_until_ = context.now + left;
    catcher_ = event.catcher;
    generation_ = event.coordinated_round.value_or(round.generation());
    context.send(wire::CheckpointWish{generation_, left});
    const std::string text = "this node leaves when all workers have saved their state, or in " +
                             std::to_string(static_cast<int>(seconds(left))) + " s";
    if (context.settings.stops_in_one_line() || !event.request.empty()) {
        context.say(Severity::kDebug, text);
    } else {
        context.say(Severity::kWarning, {.what = "SIGTERM", .why = text, .remedy = kHowToKill});
    }
    return true;
}

bool LastCheckpoint::ask_for_snapshot(AgentContext& context, const LocalRound& round, const SignalCame& event) {
    const bool is_warning = event.signal == SIGUSR1 || event.signal == SIGUSR2;
    if (!is_warning || event.catcher != SignalCatcher::kLibrary || !event.asks || !round.runs()) {
        return false;
    }
    context.send(wire::CheckpointWish{round.generation(), context.settings.shutdown_timeout});
    if (!context.settings.one_console || round.group_rank() == 0) {
        context.say(Severity::kInfo,
                    signal_name(event.signal) + ": the workers take a snapshot for the disk, and then go on");
    }
    return true;
}

std::optional<Duration> LastCheckpoint::stop_waiting(const AgentContext& context) {
    if (const std::optional<Instant> until = std::exchange(wait_until_, std::nullopt)) {
        return std::max(*until + context.settings.shutdown_timeout / kEndingPart - context.now, Duration::zero());
    }
    return std::nullopt;
}

bool LastCheckpoint::on_time(AgentContext& context, const LocalRound& round) {
    if (context.due(announce_end_at_)) {
        constexpr auto kLater = std::chrono::seconds(5);
        const Duration left = *context.settings.ends_at - context.now;
        if (!round.runs() && kLater < left) {
            announce_end_at_ = context.now + kLater;
        } else if (round.group_rank() == 0) {  // all nodes have the scheduler's word: one of them says it
            round.send_if_running(context, wire::CheckpointWish{round.generation(), left});
        }
    }
    return wait_until_ && *wait_until_ <= context.now;
}

bool LastCheckpoint::on_order(AgentContext& context, const LocalRound& round, const wire::StepOrder& order) {
    if (order.action == wire::StepAction::kDone) {
        return order.generation == generation_;
    }
    if (round.runs() && order.generation == round.generation()) {
        passed_.clear();
        context.emit(OrderSteps{order});
    } else if (order.action == wire::StepAction::kAsk || order.action == wire::StepAction::kPropose) {
        context.send(wire::StepReport{.generation = order.generation, .number = order.number, .able = false});
    }
    return false;
}

void LastCheckpoint::on_steps_heard(AgentContext& context, const LocalRound& round, wire::StepReport report) {
    report.able = report.able && round.workers().running().size() == round.workers().size();
    context.send(report);
}

void LastCheckpoint::on_step_passed(AgentContext& context, const LocalRound& round, const WorkerPassedStep& event) {
    if (!round.runs() || event.generation != round.generation().number()) {
        return;
    }
    passed_.insert(event.local_rank);
    if (passed_.size() == round.workers().size()) {
        context.send(wire::StepReport{.generation = round.generation(), .able = true, .passed = true});
    }
}

void LastCheckpoint::on_written(AgentContext& context, const LocalRound& round, const WorkerWroteCheckpoint& event) {
    if (event.generation == round.generation().number()) {
        round.send_if_running(context, wire::CheckpointDone{round.generation()});
    }
}

}  // namespace ddl::core
