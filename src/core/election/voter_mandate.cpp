#include "core/election/voter_mandate.hpp"

#include <algorithm>
#include <utility>

#include "base/dns_cache.hpp"
#include "core/election/ballot.hpp"

namespace ddl::core {
namespace {

// Whether an agent from the host of `voter` is connected. A host is recognized by its node name, since its address may
// have changed. The address is compared only if several voters have the same name.
bool has_new_agent(const Job& job, const wire::Contact& voter, const wire::RoundConfig& round) {
    const auto namesakes = std::count_if(round.voters.begin(), round.voters.end(),
                                         [&voter](const wire::Contact& other) { return other.name == voter.name; });
    const std::set<PeerId>& ids = job.roster.named(voter.name);
    return std::any_of(ids.begin(), ids.end(), [&](PeerId id) {
        const Peer& peer = job.roster.at(id);
        const std::string& address = id == PeerId::kLocal ? job.settings.self.address : job.address_of(peer);
        return namesakes == 1 || address == voter.address || peer.node().announced_address == voter.address;
    });
}

std::vector<PeerId> remote_voters(const Job& job, const Quorum& quorum) {
    std::vector<PeerId> ids;
    for (const wire::Contact& voter : voters_of(quorum.rounds())) {
        if (const auto id = job.roster.find(voter.incarnation); id && id != PeerId::kLocal) {
            ids.push_back(*id);
        }
    }
    return ids;
}

// Returns the voters for `round`, with a spare node as third voter if the round has two nodes: two voters alone cannot
// replace their coordinator. With three voters the coordinator needs one of the other two for a majority, so the spare
// votes only while both are connected. A final round gets no spare, because it never needs another coordinator.
std::vector<wire::Contact> voters_with_spare(const Job& job, const Quorum& quorum, const wire::RoundConfig& round) {
    if (round.nodes != 2 || round.voters.size() < 2 || round.is_final) {
        return round.voters;
    }
    const auto can_vote = [&job](std::optional<PeerId> id) {
        return id && job.roster.at(*id).is_present();
    };
    std::vector<wire::Contact> voters = {round.voters[0], round.voters[1]};
    const std::optional<PeerId> second = job.roster.find(voters[1].incarnation);
    if (!can_vote(second)) {
        return voters;
    }
    if (const wire::Contact* spare = voting_spare(round)) {
        const bool stays = can_vote(job.roster.find(spare->incarnation)) && quorum.promise_of(*spare) > job.now;
        return stays ? round.voters : voters;
    }
    for (const auto& [id, peer] : job.roster) {
        if (id != PeerId::kLocal && id != second && can_vote(id) && peer.ready && peer.node().hub_port != 0 &&
            is_reachable(job, peer) && quorum.promise_of(contact_of(job, id)) > job.now) {
            voters.push_back(contact_of(job, id));
            break;
        }
    }
    return voters;
}

}  // namespace

VoterMandate::VoterMandate(Duration lease, const std::string& self, Term term, const Predecessor& predecessor,
                           std::optional<Claim> elsewhere)
    : Mandate(predecessor), term_(term), quorum_(lease, self), elsewhere_(std::move(elsewhere)) {
    quorum_.challenge(predecessor.rounds, predecessor.left);
    if (predecessor.rounds.empty()) {
        interim_ = Interim{};
    }
}

// ---- obtaining agreement on a round --------------------------------------------------------------------------------

// Adds an interim coordinator's conditions for opening a round. With fewer than the maximum number of nodes, it first
// waits a while to hear whether the job is running under another coordinator. If it knows of such a coordinator, and no
// node here took part in that run, it waits for all nodes until its time limit, so as not to begin a second job. A new
// pod waits long enough for the job's coordinator to learn the pod's address.
Turnout VoterMandate::turnout(const Job& job, const RoundHistory& history) const {
    constexpr Duration kListen = std::chrono::seconds(3);
    Turnout turnout = Mandate::turnout(job, history);
    if (interim_) {
        // Use the flags' maximum. A snapshot may fix a smaller size, at which other nodes could be running a round.
        turnout.max = job.sizes_by_flags().max;
        turnout.more_expected = true;
        const std::vector<wire::RoundConfig>& known = quorum_.rounds();
        const Duration listen = job.settings.terms.nodes_are_replaced && known.empty() ? kStaleNameLasts : kListen;
        turnout.last_call = std::max(turnout.last_call.value_or(listen), listen);
        if (elsewhere_ && (known.empty() || (elsewhere_->opened && known.front().was_opened_by(job.settings.self)))) {
            turnout.min = turnout.max;
        }
    }
    return turnout;
}

bool VoterMandate::is_backed(const Job& job) const {
    // A coordinator that has opened a round relies on the voters' unexpired promises. A new coordinator needs a
    // majority of the voters to be connected, so that it can ask them.
    if (job.has_opened()) {
        return until().value_or(Instant::max()) > job.now;
    }
    std::set<std::string> here;
    for (const PeerId id : remote_voters(job, quorum_)) {
        here.insert(job.roster.at(id).node().incarnation);
    }
    return quorum_.enough(std::move(here));
}

bool VoterMandate::win_election(Job& job) {
    if (!interim_) {
        return true;
    }
    if (job.roster.awaits_local_hello()) {
        return false;  // the Hello of this node's own agent says what this node has already promised as a voter
    }
    if (std::exchange(interim_->asked_in, term_) != term_) {
        interim_->asked.clear();
        votes_.clear();
    }
    if (quorum_.enough(votes_)) {
        interim_.reset();
        return true;
    }
    for (const PeerId id : remote_voters(job, quorum_)) {
        if (interim_->asked.insert(id).second) {
            job.send(id, wire::VoteRequest{job.settings.terms.job_id, term_, false, quorum_.latest(), job.settings.self,
                                           job.roster.at(id).node().incarnation, quorum_.origin()});
        }
    }
    return false;
}

void VoterMandate::propose(Job& job, Proposal& round) {
    std::vector<wire::Contact>& voters = round.config.voters;
    voters = {job.settings.self};
    // Nodes at a rendezvous endpoint are preferred as voters, because new nodes find them without a redirect.
    for (const bool at_an_endpoint : {true, false}) {
        for (const Candidate& node : round.order) {
            const bool able = node.peer != PeerId::kLocal && node.facts.hub_port != 0 && node.reachable;
            if (able && node.facts.candidate == at_an_endpoint && voters.size() < wire::kMaxVoters) {
                voters.push_back(contact_of(job, node.peer));
            }
        }
    }
    voters = voters_with_spare(job, quorum_, round.config);
    round.config.origin = quorum_.origin();
    revision_.reset();
    ask_voters(job, round.config);
}

void VoterMandate::ask_voters(Job& job, const wire::RoundConfig& config) {
    proposed_ = config.version();
    votes_.clear();
    if (!has_agreed(job)) {
        for (const PeerId id : remote_voters(job, quorum_)) {
            job.send(id, wire::Propose{config, quorum_.rounds(), false, 0, {}});
        }
    }
}

bool VoterMandate::has_agreed(const Job& /*job*/) const {
    return quorum_.enough(votes_);
}

void VoterMandate::on_opened(const Proposal& round) {
    Mandate::on_opened(round);
    quorum_.agreed(round.config, round.made_at);
    proposed_ = {};
    ended_spare_.clear();
    elsewhere_.reset();
}

// Adds the spare to the current round's voters, or removes it. Such a revision needs the same votes as a new round, but
// stops no worker.
void VoterMandate::revise_voters(Job& job) {
    if (!job.has_opened() || proposed_.first > quorum_.latest()) {
        return;  // a voter that has accepted the next round refuses changes to this one
    }
    // A coordinator that no longer hears from the voters must not change the set of voters, because the others may need
    // that set to form a majority without it.
    const Duration lease = job.settings.terms.lease;
    const bool hears_voters = until().value_or(Instant::max()) > job.now + lease / 2;
    if (hears_voters && (!revision_ || revision_->repeat_at <= job.now)) {
        wire::RoundConfig next = quorum_.rounds().front();
        next.voters = voters_with_spare(job, quorum_, next);
        if (revision_ || next != quorum_.rounds().front()) {
            next.revision = proposed_.second + 1;
            revision_ = {next, job.now + lease};
            ask_voters(job, next);
        }
    }
    if (revision_ && has_agreed(job)) {
        for (const wire::Contact& voter : voters_of({quorum_.rounds().front(), revision_->config})) {
            if (const auto id = job.roster.find(voter.incarnation)) {
                job.send(*id, wire::Propose{revision_->config, {}, true, 0, {}});
            }
        }
        quorum_.revised(std::exchange(revision_, std::nullopt)->config);
    }
}

// Returns the voters whose agent process has been replaced or has ended, so that the coordinator may vote for them.
// That is safe only if the job's maximum number of nodes is here, including every voter's host: then no node is left
// that could continue the job elsewhere. A spare that was elected coordinator later (`elsewhere_`) is not a voter of
// the rounds that are known here, so it must be back, too.
std::set<std::string> VoterMandate::replaced_voters(const Job& job) const {
    if (job.roster.counts().ready < job.settings.terms.max_nodes ||
        (elsewhere_ && !job.roster.is_present(elsewhere_->leader.name))) {
        return {};
    }
    std::set<std::string> replaced;
    for (const wire::RoundConfig& round : quorum_.rounds()) {
        for (const wire::Contact& voter : round.voters) {
            if (voter.incarnation == job.settings.self.incarnation || job.roster.find(voter.incarnation)) {
                continue;
            }
            if (has_new_agent(job, voter, round)) {
                replaced.insert(voter.incarnation);
            } else if (voter.incarnation != ended_spare_) {
                return {};
            }
        }
    }
    return replaced;
}

std::optional<Handover> VoterMandate::successor(const Job& job) const {
    for (const wire::Contact& voter : voters_of(quorum_.rounds())) {
        if (const auto id = job.roster.find(voter.incarnation);
            id && id != PeerId::kLocal && !job.roster.at(*id).leaving) {
            return Handover{
                *id, {term_ + 1, voter, "", {quorum_.proxies().begin(), quorum_.proxies().end()}, 0, quorum_.rounds()}};
        }
    }
    return std::nullopt;
}

// ---- what agents say --------------------------------------------------------------------------------------------

bool VoterMandate::admits(Job& job, const wire::Hello& hello) {
    if (interim_) {
        learn_from(job, hello);
    } else if (hello.promised > term_) {
        job.emit(TermLost{hello.promised,
                          hello.config.generation.term > term_ ? std::optional(hello.config) : std::nullopt});
        return false;
    }
    return true;
}

void VoterMandate::learn_from(const Job& job, const wire::Hello& hello) {
    if (hello.promised > 0 || hello.latest().counter > 0) {
        term_ = std::max(term_, hello.promised + 1);
    }
    Term& others = interim_->highest_term_of_others;
    others = std::max({others, hello.followed, hello.promised == interim_->asked_in ? 0 : hello.promised});
    const wire::RoundVersion known =
        quorum_.rounds().empty() ? wire::RoundVersion{} : quorum_.rounds().back().version();
    if (rounds_of(hello).back().version() > known) {
        quorum_.challenge(rounds_of(hello));
        for (const wire::RoundConfig& round : quorum_.rounds()) {
            const wire::Contact& former = round.voters.front();
            if (former.port == job.settings.self.port && former.address == job.settings.self.address) {
                quorum_.add_proxy(former.incarnation);
            }
        }
    }
    // If there has been a later election, the voters that have ended may have voted in it, so drop their proxy votes.
    if (others > quorum_.latest().term) {
        quorum_.challenge(quorum_.rounds());
    }
}

std::string VoterMandate::on_message(Job& job, PeerId id, const wire::Message& message) {
    const Peer& peer = job.roster.at(id);
    const auto* vote = std::get_if<wire::Vote>(&message);
    const auto* accepted = std::get_if<wire::Accepted>(&message);
    if (std::holds_alternative<wire::Retire>(message) && peer.leaving) {
        quorum_.add_proxy(peer.node().incarnation);
    } else if (vote != nullptr && interim_ && vote->term == interim_->asked_in) {
        if (!vote->granted) {
            return "it has voted for another coordinator";  // the agent reconnects, and its Hello gives that term
        }
        votes_.insert(peer.node().incarnation);
    } else if (accepted != nullptr && accepted->promised > term_) {
        job.emit(TermLost{accepted->promised});
    } else if (accepted != nullptr && wire::RoundVersion(accepted->generation, accepted->revision) == proposed_) {
        if (!accepted->agreed) {
            job.say(Severity::kWarning,
                    "node " + peer.node().name + " rejected the proposed round: it knows of a later one");
            return "it knows of a later round";
        }
        votes_.insert(peer.node().incarnation);
    }
    return "";
}

void VoterMandate::on_lease_confirmed(const Peer& peer, Instant sent_at) {
    if (peer.node().incarnation == ended_spare_) {
        ended_spare_.clear();
    }
    quorum_.on_answer(peer.node().incarnation, sent_at);
}

void VoterMandate::on_turnout(const Job& job) {
    for (const std::string& voter : replaced_voters(job)) {
        quorum_.add_proxy(voter);
    }
}

void VoterMandate::on_hung_up(const Peer& peer, Instant now) {
    const wire::Contact* spare = quorum_.rounds().empty() ? nullptr : voting_spare(quorum_.rounds().front());
    if (spare != nullptr && spare->incarnation == peer.node().incarnation) {
        ended_spare_ = quorum_.promise_of(*spare) > now ? spare->incarnation : "";
    }
}

void VoterMandate::on_gone(const Peer& peer) {
    quorum_.lost(peer.node().incarnation);
}

void VoterMandate::on_news(Job& /*job*/, const CoordinatorEvent& event) {
    if (const auto* ended = std::get_if<VoterEnded>(&event)) {
        succession().note_ended(ended->incarnation);
    }
}

}  // namespace ddl::core
