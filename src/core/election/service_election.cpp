#include "core/election/service_election.hpp"

#include <utility>

#include "core/rounds/leases.hpp"

namespace ddl::core {
namespace {

// Returns a StepDown that tells the connected agents the reason. They may not have heard from the service yet, and must
// not conclude that this node has failed.
StepDown step_down_aloud(std::string why) {
    return {std::move(why), false, std::nullopt, true};
}

}  // namespace

std::vector<ElectionEffect> ServiceElection::step(const ElectionEvent& event, Instant /*now*/) {
    if (const auto* said = std::get_if<LeaderSaid>(&event)) {
        return on_leader_said(said->message);
    }
    if (const auto* won = std::get_if<WonElection>(&event)) {
        return on_elected(*won);
    }
    if (const auto* other = std::get_if<FollowLeader>(&event)) {
        return on_other_elected(*other);
    }
    if (const auto* lost = std::get_if<LeadLost>(&event)) {
        return on_lead_lost(*lost);
    }
    if (const auto* round = std::get_if<RoundInProgress>(&event)) {
        in_progress_ = round->generation;
        return lapsed_ ? on_lead_lost({*lapsed_, true}) : std::vector<ElectionEffect>();
    }
    if (std::holds_alternative<TermLost>(event)) {
        lapsed_.reset();
        return {step_down_aloud("another node is now the coordinator"), StandDown{false}};
    }
    if (const auto* handover = std::get_if<HandedOver>(&event)) {
        return {StandDown{!handover->node_stays}};
    }
    if (const auto* lost = std::get_if<LeaderLost>(&event)) {
        return on_leader_lost(*lost);
    }
    if (const auto* welcome = std::get_if<wire::Welcome>(&event)) {
        leader_retired_ = false;
        session_with_ = welcome->coordinator.incarnation;
        session_term_ =
            welcome->coordinator.incarnation == self_.incarnation ? std::nullopt : std::optional(welcome->term);
    } else if (const auto* said = std::get_if<CallerSaid>(&event)) {
        if (const auto* hello = std::get_if<wire::Hello>(&said->message)) {
            waiting_[said->caller] = *hello;
        }
    } else if (const auto* gone = std::get_if<CallerGone>(&event)) {
        waiting_.erase(gone->caller);
    }
    return {};
}

std::vector<ElectionEffect> ServiceElection::on_lead_lost(const LeadLost& lost) {
    if (tolerant_ && lost.lapsed && in_progress_.counter > 0) {
        lapsed_ = lost.why;
        return {};
    }
    const StepDown order = step_down_aloud(lost.why);
    lapsed_.reset();
    in_progress_ = {};
    return {order};
}

std::vector<ElectionEffect> ServiceElection::on_leader_lost(const LeaderLost& lost) {
    const bool had_session = std::exchange(session_term_, std::nullopt).has_value();
    if (lost.ended || (tolerant_ && had_session)) {
        return {LeaderGone{lost.ended ? members_ : 0}};
    }
    return {};
}

std::vector<ElectionEffect> ServiceElection::on_elected(const WonElection& won) {
    // Surviving nodes arrive close together, because they all see the former leader's etcd key vanish at the same time.
    constexpr Duration kSurvivorsCome = std::chrono::milliseconds(200);
    std::vector<ElectionEffect> effects;
    if (const std::optional<std::string> why = std::exchange(lapsed_, std::nullopt)) {
        // The round goes on if no other was recorded meanwhile. After a long outage the record may have expired in
        // etcd.
        if (!won.last || won.last->generation == in_progress_) {
            return {MayLeadUntil{won.until}};
        }
        effects.emplace_back(step_down_aloud(*why));
    }
    in_progress_ = {};
    Predecessor former;
    former.may_be_alive = true;
    former.excused = std::exchange(leader_retired_, false);
    if (won.last) {
        former.rounds = {{won.last->generation, leader_ ? std::vector{*leader_} : std::vector<wire::Contact>(),
                          static_cast<int>(won.last->places.size())}};
        former.is_expected = won.after_outage;
        former.lull = won.leases_over && !won.after_outage ? std::optional(kSurvivorsCome) : std::nullopt;
    }
    leader_ = self_;
    elected_until_ = won.until;
    session_term_.reset();
    effects.emplace_back(Lead{won.term, std::move(former), won.address, std::exchange(waiting_, {})});
    return effects;
}

// Handles the service's news that another node leads. If that coordinator has already welcomed this node, before the
// news arrived, the session simply continues.
std::vector<ElectionEffect> ServiceElection::on_other_elected(const FollowLeader& other) {
    leader_ = other.leader;
    if (session_term_ >= other.term || (tolerant_ && session_term_ && session_with_ == other.leader.incarnation)) {
        return {};
    }
    leader_retired_ = false;
    lapsed_.reset();
    const std::string text = "node " + other.leader.name + " coordinates now";
    if (std::exchange(session_term_, std::nullopt)) {
        std::vector<ElectionEffect> effects = {Say{Severity::kInfo, {text}}, Follow{other.leader}};
        if (tolerant_) {
            effects.emplace_back(LeaderGone{0});
        }
        return effects;
    }
    return {step_down_aloud(text), Follow{other.leader}};
}

std::vector<ElectionEffect> ServiceElection::on_leader_said(const wire::Message& message) {
    if (const auto* assignment = std::get_if<wire::Assignment>(&message)) {
        round_ = assignment->config;
        members_ = assignment->group_world_size;
    } else if (std::holds_alternative<wire::Retire>(message)) {
        leader_retired_ = true;
        session_term_.reset();
        return {LeaderGone{members_}};
    }
    return {};
}

std::unique_ptr<Mandate> ServiceElection::mandate(const Lead& lead) const {
    return std::make_unique<ServiceMandate>(lead.term, lead.predecessor, elected_until_);
}

// ---- the mandate ------------------------------------------------------------------------------------------------

bool ServiceMandate::is_lapsing(const Job& job) const {
    const Duration lease = job.settings.terms.lease;
    return until_ - lease_margin(lease) - lease_tick(lease) <= job.now;
}

void ServiceMandate::propose(Job& job, Proposal& round) {
    unwritten_ = round.config.generation;
    job.emit(CommitRound{{round.config.generation, round.restart_count, places_of(round.order)}});
}

// A round is agreed on once the service has stored it. But it must not open while the mandate is about to expire,
// because the leases that its nodes would get would already be used up.
bool ServiceMandate::has_agreed(const Job& job) const {
    return !unwritten_ && !is_lapsing(job);
}

// The service elects the successor, so this only checks that some other node is present and could be elected.
std::optional<Handover> ServiceMandate::successor(const Job& job) const {
    for (const PeerId id : job.roster.remote()) {
        if (job.roster.at(id).is_present()) {
            return Handover{id, {}};
        }
    }
    return std::nullopt;
}

void ServiceMandate::on_news(Job& job, const CoordinatorEvent& event) {
    if (const auto* renewed = std::get_if<MayLeadUntil>(&event)) {
        until_ = renewed->until;
    } else if (const auto* round = std::get_if<RoundWritten>(&event);
               round != nullptr && round->generation == unwritten_) {
        round->written ? unwritten_.reset() : job.emit(TermLost{});
    }
}

}  // namespace ddl::core
