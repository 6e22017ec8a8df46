// When something is about to end the round, its ranks write a checkpoint first, all after the same step.

#include <algorithm>
#include <set>
#include <utility>

#include "core/rounds/coordinator.hpp"

namespace ddl::core {
namespace {

constexpr auto kAskAgain = std::chrono::seconds(10);

}  // namespace

void Coordinator::heard(PeerId /*id*/, Peer& peer, const wire::CheckpointWish& wish) {
    if (peer.member && wish.generation == generation_ && phase_ == Phase::kRunning) {
        seek_checkpoint(now_ + std::max(wish.left, Duration::zero()));
    }
}

void Coordinator::heard(PeerId id, Peer& peer, const wire::StepReport& report) {
    if (peer.member && report.generation == generation_ && steps_) {
        steps_->heard(id, report, now_);
        tell_steps();
    }
}

// A worker says so by itself; one that was asked for one only says that it goes on.
void Coordinator::heard(PeerId /*id*/, Peer& peer, const wire::CheckpointDone& done) {
    if (!peer.member || done.generation != generation_ || phase_ != Phase::kRunning) {
        return;
    }
    if (steps_ && steps_->phase() == StepAgreement::Phase::kAgreed) {
        checkpoint_over(true);
    } else if (growth_at_ && settings_.scale_up == plan::ScaleUp::kAtCheckpoint) {
        growth_at_ = now_;
    }
}

void Coordinator::seek_checkpoint(Instant until) {
    checkpoint_until_ = std::min(checkpoint_until_.value_or(until), until);
    if (steps_) {
        return;
    }
    std::set<PeerId> members;
    for (const auto& [id, peer] : peers_) {
        if (peer.member) {
            members.insert(id);
        }
    }
    steps_.emplace(std::move(members), now_);
    tell_steps();
}

void Coordinator::tell_steps() {
    if (std::optional<wire::StepOrder> order = steps_->take_order()) {
        order->left = checkpoint_until_.value_or(now_) - now_;
        tell_members(*order);
    }
    const StepAgreement::Phase phase = steps_->phase();
    if (phase == StepAgreement::Phase::kPassed || phase == StepAgreement::Phase::kFailed) {
        forget_checkpoint();
        checkpoint_over(phase == StepAgreement::Phase::kPassed);
    }
}

// Whoever has waited for it goes on: nodes that leave, and the growth of the job.
void Coordinator::checkpoint_over(bool written) {
    wire::StepOrder done;
    done.action = wire::StepAction::kDone;
    tell_members(done);
    if (growth_at_ && settings_.scale_up == plan::ScaleUp::kAtCheckpoint) {
        (written ? growth_at_ : ask_again_at_) = now_ + (written ? Duration::zero() : Duration(kAskAgain));
    }
}

void Coordinator::checkpoint_time() {
    if (steps_) {
        steps_->time(now_);
        tell_steps();
    }
    if (ask_again_at_ && *ask_again_at_ <= now_) {
        ask_again_at_.reset();
        if (growth_at_) {
            seek_checkpoint(*growth_at_);
        }
    }
}

void Coordinator::forget_checkpoint() {
    steps_.reset();
    checkpoint_until_.reset();
    ask_again_at_.reset();
}

void Coordinator::tell_members(const wire::StepOrder& order) {
    wire::StepOrder told = order;
    told.generation = generation_;
    for (const auto& [id, peer] : peers_) {
        if (peer.member) {
            send(id, told);
        }
    }
}

}  // namespace ddl::core
