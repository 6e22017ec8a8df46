#include "core/rounds/step_agreement.hpp"

#include <algorithm>
#include <utility>

namespace ddl::core {
namespace {

constexpr std::uint64_t kMostDistance = 1U << 20U;  // ranks that run away faster than that are not training
constexpr std::uint64_t kMostSteps = std::uint64_t{1} << 60U;

}  // namespace

StepAgreement::StepAgreement(std::set<PeerId> members, Instant now) : members_(std::move(members)) {
    tell(wire::StepAction::kAsk);
    answers_by_ = now + kStepAnswerLimit;
}

void StepAgreement::heard(PeerId member, const wire::StepReport& report, Instant now) {
    if (members_.count(member) == 0 || phase_ == Phase::kPassed || phase_ == Phase::kFailed) {
        return;
    }
    if (phase_ == Phase::kAgreed) {
        if (report.passed) {
            answers_.insert(member);
            phase_ = answers_ == members_ ? Phase::kPassed : phase_;
        }
        return;
    }
    if (report.number != number_ || report.passed) {
        return;
    }
    if (!report.able) {
        fail();
        return;
    }
    last_step_ = std::max(last_step_, report.last_step);
    if (phase_ == Phase::kProposing && !report.accepted) {
        distance_ *= 2;
        propose(now);
        return;
    }
    answers_.insert(member);
    if (answers_ != members_) {
        return;
    }
    if (phase_ == Phase::kAsking) {
        propose(now);
        return;
    }
    phase_ = Phase::kAgreed;
    answers_by_.reset();
    tell(wire::StepAction::kAgree);
}

void StepAgreement::propose(Instant now) {
    if (distance_ > kMostDistance) {
        fail();
        return;
    }
    phase_ = Phase::kProposing;
    step_ = last_step_ + distance_;
    answers_by_ = now + kStepAnswerLimit;
    tell(wire::StepAction::kPropose);
}

void StepAgreement::time(Instant now) {
    if (answers_by_ && *answers_by_ <= now) {
        fail();
    }
}

void StepAgreement::fail() {
    if (phase_ == Phase::kProposing) {
        tell(wire::StepAction::kWithdraw);
    }
    phase_ = Phase::kFailed;
    answers_by_.reset();
}

void StepAgreement::tell(wire::StepAction action) {
    answers_.clear();
    order_ = wire::StepOrder{};
    order_->number = ++number_;
    order_->action = action;
    order_->step = step_;
}

std::optional<wire::StepOrder> StepAgreement::take_order() {
    return std::exchange(order_, std::nullopt);
}

wire::StepReport carry_out(const wire::StepOrder& order, const std::vector<wire::StepWords*>& words,
                           std::chrono::milliseconds now) {
    wire::StepReport report;
    report.generation = order.generation;
    report.number = order.number;
    report.able = !words.empty() && std::all_of(words.begin(), words.end(), [](const wire::StepWords* one) {
        return one != nullptr && one->asked.load() != 0;
    });
    report.accepted = report.able && order.action == wire::StepAction::kPropose;
    const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(order.left);
    for (wire::StepWords* const one : words) {
        if (one == nullptr) {
            continue;
        }
        if (order.action == wire::StepAction::kPropose) {
            report.accepted = propose_step(*one, order.step) && report.accepted;
        } else if (order.action == wire::StepAction::kAgree) {
            one->is_rehearsal = order.is_rehearsal ? 1 : 0;
            agree_on_step(*one, order.step, static_cast<std::uint64_t>(std::max(now + left, now).count()));
        } else if (order.action == wire::StepAction::kWithdraw) {
            withdraw_step(*one);
        }
        report.last_step = std::max(report.last_step, std::min(wire::last_position(*one), kMostSteps));
    }
    return report;
}

}  // namespace ddl::core
