// Before this node leaves, all workers of the job write a checkpoint after the same step, if they ask for such moments.

#include <algorithm>
#include <csignal>
#include <string>
#include <utility>

#include "core/agent/agent.hpp"

namespace ddl::core {
namespace {

constexpr int kEndingPart = 6;  // of the shutdown timeout, kept for ending the workers afterwards

}  // namespace

// False: nobody would hear of it.
bool Agent::ask_for_checkpoint(const SignalCame& event) {
    const Duration limit = settings_.shutdown_timeout;
    const bool can = event.asks && event.signal == SIGTERM && state_ == State::kRunning && session_;
    if (!can || limit == Duration::zero()) {
        return false;
    }
    const Duration left = limit - limit / kEndingPart;
    notice_ = Notice{event.signal, now_ + limit};
    notice_until_ = now_ + left;
    send(wire::CheckpointWish{generation_, left});
    say(Severity::kWarning, "SIGTERM: leaving after a checkpoint of all workers, or in " +
                                std::to_string(static_cast<int>(seconds(left))) + " s; a second signal kills at once");
    return true;
}

void Agent::end_notice() {
    if (const std::optional<Notice> notice = std::exchange(notice_, std::nullopt)) {
        notice_until_.reset();
        leave_by_signal(notice->signal, std::max(notice->kill_at - now_, Duration::zero()));
    }
}

// The scheduler's word, which all nodes have: one of them says it.
void Agent::announce_end() {
    constexpr auto kLater = std::chrono::seconds(5);
    if (state_ != State::kRunning && now_ + kLater < *settings_.ends_at) {
        announce_end_at_ = now_ + kLater;
    } else if (state_ == State::kRunning && group_rank_ == 0) {
        send(wire::CheckpointWish{generation_, *settings_.ends_at - now_});
    }
}

void Agent::heard(const wire::StepOrder& order) {
    const bool runs = state_ == State::kRunning && order.generation == generation_;
    const bool asks = order.action == wire::StepAction::kAsk || order.action == wire::StepAction::kPropose;
    if (runs && order.action == wire::StepAction::kDone) {
        end_notice();
    } else if (runs) {
        passed_.clear();
        effects_.emplace_back(OrderSteps{order});
    } else if (asks) {
        send(wire::StepReport{order.generation, order.number, false, 0, false, false});
    }
}

void Agent::on(const StepsHeard& event) {
    wire::StepReport report = event.report;
    report.able = report.able && group_.running().size() == group_.size();
    send(report);
}

void Agent::on(const WorkerPassedStep& event) {
    if (state_ != State::kRunning || event.generation != generation_.number()) {
        return;
    }
    passed_.insert(event.local_rank);
    if (passed_.size() == group_.size()) {
        send(wire::StepReport{generation_, 0, true, 0, false, true});
    }
}

}  // namespace ddl::core
