// Who leaves, in order or not, and what workers say that ends more than themselves.

#include <utility>

#include "base/text.hpp"
#include "core/rounds/coordinator.hpp"

namespace ddl::core {

void Coordinator::lose(const Peer& peer, const std::string& how) {
    if (!peer.hello) {
        return;
    }
    const std::string& why = peer.why_unable.empty() ? how : peer.why_unable;
    if (peer.has_left) {
        quorum_.inherit({peer.hello->node.incarnation});
    } else {
        quorum_.lost(peer.hello->node.incarnation);
    }
    withdraw_proposal();
    if (peer.leaving || peer.finished) {
        return;
    }
    if (!peer.member) {
        if (phase_ == Phase::kGathering) {
            absent_[peer.hello->node.name] = {why, 0, false};
            say(Severity::kWarning, "node " + name_of(peer) + " left (" + why + "): " + roster_text());
        }
        return;
    }
    if (out_of_leases() || now_ < excused_until_) {
        expected_ = static_cast<int>(places_.size());
        if (phase_ == Phase::kRunning) {
            stop_for_want_of_authority();
        }
        return;
    }
    wire::Death lost;
    lost.kind = wire::DeathKind::kNodeLost;
    lost.node = name_of(peer);
    lost.message = why;
    note_death(lost);
    if (phase_ == Phase::kRunning) {
        stop_round(wire::StopReason::kFailure, describe(lost));
    }
}

void Coordinator::heard(PeerId /*id*/, Peer& peer, const wire::Retire& /*retire*/) {
    peer.has_left = peer.leaving;
}

void Coordinator::heard(PeerId id, Peer& peer, const wire::Leaving& leaving) {
    if (phase_ == Phase::kOver) {
        return;
    }
    peer.leaving = true;
    peer.ready = false;
    if (!leaving.unfit.empty()) {
        exclude(id, peer, leaving.unfit);
        return;
    }
    if (phase_ == Phase::kStopping && last_ && !deaths_.empty()) {  // why the job ends is known already
        last_ = false;
        for (DatedDeath& dated : deaths_) {
            dated.death.age = now_ - dated.at;
        }
        static_cast<void>(judge(in_causal_order(deaths_), stopped_at_ - opened_at_, stopped_at_));
        return;
    }
    if (peer.finished && phase_ == Phase::kRunning && id != PeerId::kLocal) {
        return;  // its part is done: whether it stays until the others have finished changes nothing
    }
    const std::string how = "was stopped by " + signal_name(leaving.signal);
    const std::string why = "node " + name_of(peer) + " " + how;
    const bool started = last_counter_ > 0;
    const bool took_part = peer.survivor_of >= 0;
    const bool enough = !started || !took_part || count_present() >= settings_.terms.min_nodes;
    const bool can_go_on = enough && (id != PeerId::kLocal || (started && successor() != PeerId::kLocal));
    if (!can_go_on) {
        wire::JobOver over;
        over.exit_code = started ? kExitStopped : kExitSignalBase + leaving.signal;
        over.origin = wire::ExitOrigin::kLauncher;
        over.why = why;
        end_job(std::move(over));
        return;
    }
    say(Severity::kWarning, why);
    absent_[peer.hello->node.name] = {how, kExitSignalBase + leaving.signal, false};
    retiring_ = retiring_ || id == PeerId::kLocal;
    withdraw_proposal();
    if (phase_ == Phase::kRunning && (peer.member || retiring_)) {
        stop_round(wire::StopReason::kMembership, why);
    }
    open_if_possible();
}

// Lost, though it says goodbye: others may take its place for a while.
void Coordinator::exclude(PeerId id, Peer& peer, const std::string& why) {
    wire::Death lost;
    lost.kind = wire::DeathKind::kNodeLost;
    lost.node = peer.hello->node.name;
    lost.status = kExitTooFewNodes;
    lost.message = why;
    unfit_[lost.node] = why;
    if (phase_ != Phase::kGathering) {
        note_death(lost);
    }
    if (id == PeerId::kLocal && successor() == PeerId::kLocal) {
        wire::JobOver over;
        over.exit_code = kExitTooFewNodes;
        over.origin = wire::ExitOrigin::kLauncher;
        over.why = describe(lost) + "; no other node can take over from it";
        over.deaths = in_causal_order(deaths_);
        end_job(std::move(over));
        return;
    }
    retiring_ = retiring_ || id == PeerId::kLocal;
    withdraw_proposal();
    if (phase_ == Phase::kRunning && (peer.member || retiring_)) {
        stop_round(wire::StopReason::kFailure, describe(lost));
    }
    open_if_possible();
}

void Coordinator::heard(PeerId /*id*/, Peer& peer, const wire::InVain& in_vain) {
    if (phase_ == Phase::kOver || in_vain.generation != generation_) {
        return;
    }
    wire::JobOver over;
    over.exit_code = kExitDontRetry;
    over.origin = wire::ExitOrigin::kLauncher;
    over.why = "rank " + std::to_string(in_vain.rank) + " on " + peer.hello->node.name +
               " says that another try is in vain: " + in_vain.why;
    over.deaths = in_causal_order(deaths_);
    end_job(std::move(over));
}

}  // namespace ddl::core
