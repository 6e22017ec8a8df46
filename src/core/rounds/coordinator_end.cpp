// How a job ends, and how long its coordinator stays to tell that.

#include <algorithm>
#include <utility>

#include "core/rounds/coordinator.hpp"

namespace ddl::core {
namespace {

constexpr auto kLatecomers = std::chrono::seconds(2);

}  // namespace

void Coordinator::finish_if_all_done() {
    if (phase_ != Phase::kRunning || members_running() > 0) {
        return;
    }
    wire::JobOver over;
    over.why = "all workers have finished";
    over.restart_count = policy_.restart_count();
    end_job(std::move(over));
}

void Coordinator::expire_gathering() {
    if (count_ready() >= settings_.terms.min_nodes && has_authority() && !proposal_) {
        propose_round();  // somebody is here but doesn't get ready: not at the cost of the others
        return;
    }
    const bool first = last_counter_ == 0;
    wire::JobOver over;
    over.exit_code = first ? kExitJoinTimeout : kExitTooFewNodes;
    over.origin = wire::ExitOrigin::kLauncher;
    const Duration limit = first ? settings_.join_timeout : settings_.rejoin_timeout;
    over.why = (first ? "nodes did not come within join_timeout " : "too few nodes were left for rejoin_timeout ") +
               std::to_string(std::chrono::duration_cast<std::chrono::seconds>(limit).count()) + " s at " +
               settings_.endpoint_text + ": " + roster_text();
    if (const std::string voters = quorum_.text(now_); !voters.empty()) {
        over.why += "; " + voters;
    }
    over.doubtful = !has_authority();
    end_job(std::move(over));
}

void Coordinator::end_job(wire::JobOver over) {
    over.restart_count = policy_.restart_count();
    phase_ = Phase::kOver;
    over_ = std::move(over);
    gathering_until_.reset();
    last_call_until_.reset();
    last_call_since_.reset();
    next_notice_.reset();
    growth_at_.reset();
    forget_checkpoint();
    forget_waiting();
    stopping_until_.reset();
    look_for_end_at_.reset();
    cause_until_.reset();
    proposal_.reset();
    hold_until_.reset();
    farewell_until_ = now_ + settings_.farewell_timeout;
    const bool began_here = generation_.counter > 0 && settings_.last.empty();
    if (began_here && static_cast<int>(greeted_.size()) < settings_.announced_nodes) {
        latecomers_until_ = now_ + kLatecomers;
    }
    for (const auto& [id, peer] : peers_) {
        send(id, *over_);
    }
    end_if_deserted();
}

void Coordinator::end_if_deserted() {
    const bool deserted =
        std::all_of(peers_.begin(), peers_.end(), [](const auto& entry) { return entry.first == PeerId::kLocal; });
    const bool awaits = latecomers_until_ || (survivors_until_ && !all_survivors_came());
    if (deserted && !ended_ && !awaits) {
        ended_ = true;
        farewell_until_.reset();
        effects_.emplace_back(CoordinationEnded{});
    }
}

}  // namespace ddl::core
