// By what right the coordinator acts, and whom it holds for alive: leases, and the voters' agreement.

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "core/rounds/coordinator.hpp"

namespace ddl::core {
namespace {

constexpr int kTicksPerLease = 10;
// What is granted ends this part of the lease timeout before anybody else may act, for the time that killing takes.
constexpr int kMarginPart = 5;
constexpr Duration kForEver = std::chrono::hours(24 * 365);

}  // namespace

void Coordinator::start_leases() {
    former_judged_ = settings_.former_excused || !settings_.handed_over_by.empty();
    authority_until_ = settings_.authority_until;
    for (const wire::RoundConfig& round : settings_.last) {
        last_counter_ = std::max(last_counter_, round.generation.counter);
        expected_ = std::max(expected_, settings_.former_may_come ? round.nodes : round.nodes - 1);
        size_ = std::max({size_, round.nodes, round.most});
    }
    last_run_ = settings_.last.empty() ? Generation{} : settings_.last.front().generation;
    ended_voters_ = settings_.votes;
    std::set<std::string> votes = settings_.votes;
    votes.insert(settings_.handed_over_by);
    quorum_.challenge(settings_.last, std::move(votes));
    if (settings_.terms.lease > Duration::zero()) {
        lease_tick_ = now_ + settings_.terms.lease / kTicksPerLease;
    }
}

// This process was stopped for a while: nobody else is to blame for the silence, nor for leaving because of it. Its own
// right to act is counted from what it had sent before, so that needs no correction.
void Coordinator::notice_own_absence() {
    excused_until_ = now_ + settings_.terms.lease;
    for (auto& [id, peer] : peers_) {
        peer.heard_at = now_;
    }
}

void Coordinator::lease_tick() {
    lease_tick_ = now_ + settings_.terms.lease / kTicksPerLease;
    evict_silent();
    const std::optional<Instant> until = authority_until();
    if (phase_ == Phase::kRunning && until && *until - settings_.terms.lease / kMarginPart <= now_) {
        stop_for_want_of_authority();
    }
    if (phase_ == Phase::kGathering) {
        open_if_possible();
    }
}

void Coordinator::stop_for_want_of_authority() {
    const std::string voters = quorum_.text(now_ + settings_.terms.lease / kMarginPart);
    stop_round(wire::StopReason::kFailure,
               "this coordinator may have been cut off" + (voters.empty() ? "" : ": " + voters));
}

// With an election elsewhere: what was granted is used up, or will be in a moment. Whoever leaves now does so for that
// reason, and comes back.
bool Coordinator::out_of_leases() const {
    const Duration lease = settings_.terms.lease;
    return settings_.authority_outside &&
           authority_until_.value_or(Instant{}) - lease / kMarginPart - lease / kTicksPerLease <= now_;
}

void Coordinator::evict_silent() {
    std::vector<PeerId> silent;
    for (const auto& [id, peer] : peers_) {
        if (id != PeerId::kLocal && peer.hello && peer.heard_at + settings_.terms.lease <= now_) {
            silent.push_back(id);
        }
    }
    for (const PeerId id : silent) {
        effects_.emplace_back(DropPeer{id});
        on(PeerGone{id, "silent for " + decimal(seconds(settings_.terms.lease)) + " s"});
    }
}

// ---- leases -----------------------------------------------------------------------------------------------------

void Coordinator::heard(PeerId id, Peer& peer, const wire::Beat& beat) {
    if (peer.beat > 0 && beat.number == peer.beat + 1) {
        quorum_.heard(peer.hello->node.incarnation, peer.lease_sent_at);
    }
    peer.beat = beat.number;
    peer.lease_sent_at = now_;
    const auto local = peers_.find(PeerId::kLocal);
    send(id, wire::Lease{beat.number, lease_limit(id), local != peers_.end() && local->second.leaving});
}

std::optional<Instant> Coordinator::authority_until() const {
    if (settings_.authority_outside) {
        return authority_until_.value_or(Instant{});
    }
    return settings_.terms.takeover ? quorum_.until() : std::nullopt;
}

// A challenger's authority is its voters' agreement. It asks them only when enough of them are here and have told it
// what they know: whatever some of them accept may hide a later round from the others.
bool Coordinator::has_authority() const {
    if (settings_.authority_outside) {
        return !out_of_leases();
    }
    if (generation_.counter > 0) {
        const std::optional<Instant> until = authority_until();
        return !until || *until > now_;
    }
    std::set<std::string> here;
    for (const auto& [id, peer] : peers_) {
        if (peer.hello) {
            here.insert(peer.hello->node.incarnation);
        }
    }
    return !settings_.terms.takeover || quorum_.enough(here);
}

// The local agent shares this process's fate, so it may run as long as this coordinator may act.
Duration Coordinator::lease_limit(PeerId id) const {
    const Duration lease = settings_.terms.lease;
    const Duration longest = id == PeerId::kLocal ? kForEver : lease - lease / kMarginPart;
    const std::optional<Instant> until = authority_until();
    if (!until) {
        return longest;
    }
    return std::clamp<Duration>(*until - now_ - lease / kMarginPart, Duration::zero(), longest);
}

// ---- the voters' agreement --------------------------------------------------------------------------------------

wire::Contact Coordinator::contact_of(const Candidate& candidate) const {
    if (candidate.peer == PeerId::kLocal) {
        return settings_.self;
    }
    const wire::NodeFacts& facts = candidate.facts;
    const std::string seen = seen_by_all(peers_.at(candidate.peer).address);
    return {facts.name, facts.incarnation, facts.announced_address.empty() ? seen : facts.announced_address,
            facts.hub_port};
}

wire::RoundConfig Coordinator::config_of(const std::vector<Candidate>& order) const {
    wire::RoundConfig config;
    const bool takes_part = std::any_of(order.begin(), order.end(),
                                        [](const Candidate& candidate) { return candidate.peer == PeerId::kLocal; });
    config.nodes = static_cast<int>(order.size()) + (takes_part ? 0 : 1);
    config.most = std::max(size_, static_cast<int>(order.size()));
    if (!settings_.terms.takeover) {
        return config;
    }
    config.voters.push_back(settings_.self);
    for (const bool owner : {true, false}) {  // newcomers find whoever has one of several endpoints without being told
        for (const Candidate& candidate : order) {
            const bool able = candidate.peer != PeerId::kLocal && candidate.facts.hub_port != 0 && candidate.reachable;
            if (able && candidate.facts.candidate == owner && config.voters.size() < wire::kMaxVoters) {
                config.voters.push_back(contact_of(candidate));
            }
        }
    }
    return config;
}

void Coordinator::ask_voters() {
    if (settings_.authority_outside) {
        RoundRecord record{proposal_->config.generation, policy_.restart_count(), {}};
        for (const Candidate& candidate : proposal_->order) {
            record.places.push_back({candidate.facts.name, candidate.facts.workers});
        }
        effects_.emplace_back(AgreeOnRound{std::move(record)});
        return;
    }
    if (!settings_.terms.takeover || quorum_.enough({})) {
        open_round();
        return;
    }
    for (const auto& [id, peer] : peers_) {
        if (id != PeerId::kLocal && peer.hello && quorum_.is_voter(peer.hello->node.incarnation)) {
            send(id, wire::Propose{proposal_->config, quorum_.latest(), false, 0, {}});
        }
    }
}

void Coordinator::heard(PeerId id, Peer& peer, const wire::Accepted& accepted) {
    if (accepted.promised > settings_.term) {
        effects_.emplace_back(TermLost{accepted.promised});
        return;
    }
    if (!proposal_ || accepted.generation != proposal_->config.generation || settings_.authority_outside) {
        return;
    }
    if (!accepted.agreed) {
        say(Severity::kWarning, "node " + peer.hello->node.name + " did not agree to round " +
                                    std::to_string(accepted.generation.number()) + ": it knows of a later one");
        effects_.emplace_back(DropPeer{id});
        on(PeerGone{id, "it knows of a later round"});
        return;
    }
    quorum_.heard(peer.hello->node.incarnation, proposal_->sent_at);
    proposal_->agreeing.insert(peer.hello->node.incarnation);
    if (quorum_.enough(proposal_->agreeing)) {
        open_round();
    }
}

void Coordinator::on(const RoundAgreed& event) {
    if (!proposal_ || event.generation != proposal_->config.generation) {
        return;
    }
    if (event.agreed) {
        proposal_->agreed = true;
        open_if_agreed();
    } else {
        proposal_.reset();
        effects_.emplace_back(TermLost{});
    }
}

void Coordinator::on(const AuthorityUntil& event) {
    authority_until_ = event.until;
    open_if_agreed();
    open_if_possible();
}

// Nobody could run a round whose leases are used up already.
void Coordinator::open_if_agreed() {
    if (proposal_ && proposal_->agreed && !out_of_leases()) {
        open_round();
    }
}

// Somebody it was made with or by is no longer here: another is made when all are ready again.
void Coordinator::withdraw_proposal() {
    proposal_.reset();
}

}  // namespace ddl::core
