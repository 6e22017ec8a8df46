// From one coordinator to the next: what is taken over from a former one, and how the office is handed over.

#include <algorithm>
#include <utility>

#include "core/rounds/coordinator.hpp"

namespace ddl::core {
namespace {

constexpr auto kSurvivorsLimit = std::chrono::seconds(2);

}  // namespace

// What an agent knows of the job's last round: its own place there, and all that a restarted coordinator has forgotten.
void Coordinator::adopt(Peer& peer, const wire::Hello& hello) {
    ended_voters_.erase(hello.node.incarnation);
    const bool knows_more = !missed_the_last(hello) && std::pair(hello.last.counter, hello.last.term) >
                                                           std::pair(last_run_.counter, last_run_.term);
    // The next round's number is later than all that anybody here has agreed to: else it would be refused.
    const Generation told = hello.pending ? hello.pending->generation : hello.config.generation;
    last_counter_ = std::max(last_counter_, told.counter);
    if (generation_.counter == 0) {
        adopt_authority(hello);
    }
    // An owner that forgot everything may have begun before it is told.
    if (generation_.counter == 0 || hello.restart_count > policy_.restart_count()) {
        policy_.adopt(hello.restart_count, hello.restart_ages, now_);
    }
    if (knows_more) {
        last_run_ = hello.last;
        last_counter_ = std::max(last_counter_, last_run_.counter);
        for (auto& [id, other] : peers_) {
            other.survivor_of = -1;  // of an earlier round
        }
    }
    const bool placed = hello.last_group_rank >= 0 && hello.last_group_rank < settings_.terms.max_nodes;
    if (hello.last.counter == 0 || hello.last != last_run_ || !placed || missed_the_last(hello)) {
        return;
    }
    peer.survivor_of = hello.last_group_rank;
    if (generation_.counter > 0) {
        return;
    }
    if (knows_more) {
        places_.clear();
    }
    const auto rank = static_cast<std::size_t>(hello.last_group_rank);
    places_.resize(std::max(places_.size(), rank + 1));
    places_[rank] = {hello.node.name, hello.node.workers};
    judge_former();
}

// Who was elected knows of every round that was agreed on. Whoever was in another one does not stand for a survivor of
// the last, whatever its number: a job that was begun beside this one may even have given the same.
bool Coordinator::missed_the_last(const wire::Hello& hello) const {
    if (settings_.last.empty() || generation_.counter > 0) {
        return false;
    }
    return std::none_of(settings_.last.begin(), settings_.last.end(), [&](const wire::RoundConfig& round) {
        const bool comparable =
            hello.config.generation == hello.last && !hello.config.voters.empty() && !round.voters.empty();
        return round.generation == hello.last &&
               (!comparable || hello.config.voters.front().incarnation == round.voters.front().incarnation);
    });
}

// The former coordinator's node is lost, whatever became of its workers.
void Coordinator::judge_former() {
    if (settings_.authority_outside || std::exchange(former_judged_, true)) {
        return;
    }
    survivors_until_ = now_ + kSurvivorsLimit + std::min(settings_.restart_grace, settings_.terms.lease);
    if (judge({loss_of_former()}, Duration::zero(), now_)) {
        survivors_until_.reset();
    }
}

// The former coordinator was expected by nobody.
void Coordinator::on(const VoterEnded& event) {
    const auto was_in = [&](const wire::RoundConfig& round) {
        return std::any_of(round.voters.begin() + (round.voters.empty() ? 0 : 1), round.voters.end(),
                           [&](const wire::Contact& voter) { return voter.incarnation == event.incarnation; });
    };
    if (has_opened() || settings_.last.empty() || !std::any_of(settings_.last.begin(), settings_.last.end(), was_in)) {
        return;
    }
    ended_voters_.insert(event.incarnation);
    if (phase_ == Phase::kOver) {
        end_if_deserted();
    } else {
        open_if_possible();
    }
}

// With an election elsewhere it may only have lost its office, and be here as a node: that is known when the next round
// forms. Whether there is one.
bool Coordinator::judge_absent_former() {
    if (!settings_.authority_outside || settings_.last.empty() || std::exchange(former_judged_, true)) {
        return true;
    }
    const wire::RoundConfig& last = settings_.last.front();
    const std::string former = last.voters.empty() ? "" : last.voters.front().incarnation;
    int survivors = 0;
    bool here = false;
    for (const auto& [id, peer] : peers_) {
        survivors += peer.survivor_of >= 0 ? 1 : 0;
        here = here || (peer.hello && peer.hello->node.incarnation == former);
    }
    if (here || survivors == 0 || (former.empty() && survivors >= last.nodes)) {
        return true;
    }
    return judge({loss_of_former()}, Duration::zero(), now_);
}

// What the agents know of earlier rounds decides who must agree to the next. Whoever owns the endpoint of a former
// coordinator could not listen there if that one were still alive, so it stands for its vote; but not if anybody may
// have been elected since, as that one may have voted.
void Coordinator::adopt_authority(const wire::Hello& hello) {
    if (!settings_.terms.takeover) {
        if (settings_.last.empty()) {  // started again: whoever of the last round does not come may still run
            expected_ = std::max(expected_, hello.config.nodes - 1);
        }
        return;
    }
    for (const Term term : {hello.promised, hello.followed}) {
        latest_elected_ = std::max(latest_elected_, term % 2 == 0 ? term : 0);
    }
    if (settings_.last.empty() && hello.promised >= generation_.term && hello.promised > 0) {
        settings_.term = generation_.term = (hello.promised + 1) | 1U;  // odd: nobody was elected
    }
    const Generation told = hello.pending ? hello.pending->generation : hello.config.generation;
    if (told <= quorum_.latest()) {
        if (settings_.last.empty() && latest_elected_ > quorum_.latest().term) {
            quorum_.disinherit();
        }
        return;
    }
    if (!settings_.last.empty()) {
        return;  // who was elected knows of every round that was agreed on: this one is of a former job
    }
    std::vector<wire::RoundConfig> rounds = {hello.config};
    if (hello.pending) {
        rounds.push_back(*hello.pending);
    }
    const bool owner = latest_elected_ <= told.term;
    std::set<std::string> inherited;
    for (const wire::RoundConfig& round : rounds) {
        if (owner && !round.voters.empty() && round.voters.front().port == settings_.self.port &&
            round.voters.front().address == settings_.self.address) {
            inherited.insert(round.voters.front().incarnation);
        }
        last_counter_ = std::max(last_counter_, round.generation.counter);
        expected_ = std::max(expected_, round.nodes - 1);
        size_ = std::max({size_, round.nodes, round.most});
    }
    quorum_.challenge(std::move(rounds), std::move(inherited));
}

wire::Death Coordinator::loss_of_former() const {
    wire::Death lost;
    lost.kind = wire::DeathKind::kNodeLost;
    lost.node = settings_.local_name;  // it was here
    lost.message = "it had the coordinator";
    if (!settings_.last.empty()) {
        const std::vector<wire::Contact>& voters = settings_.last.front().voters;
        lost.node = voters.empty() ? "(unknown)" : voters.front().name;
    }
    return lost;
}

// All nodes that the job may have are here, and every voter's host is among them, though some with new agents: there is
// nobody left who could go on elsewhere, so the agents stand for the voters of their hosts.
void Coordinator::inherit_if_all_are_back() {
    const auto& elected = settings_.last_elected;  // perhaps a spare, and no voter of the rounds that are known here
    if (elected && std::none_of(peers_.begin(), peers_.end(), [&](const auto& entry) {
            return entry.second.hello && entry.second.hello->node.name == elected->name;
        })) {
        return;
    }
    std::set<std::string> replaced;
    for (const wire::RoundConfig& round : quorum_.rounds()) {
        for (const wire::Contact& voter : round.voters) {
            const bool here = voter.incarnation == settings_.self.incarnation ||
                              std::any_of(peers_.begin(), peers_.end(), [&](const auto& entry) {
                                  const auto& hello = entry.second.hello;
                                  return hello && hello->node.incarnation == voter.incarnation;
                              });
            if (!here && !is_back(voter, round)) {
                return;
            }
            if (!here) {
                replaced.insert(voter.incarnation);
            }
        }
    }
    quorum_.inherit(replaced);
}

// A host is known by its node's name. Its address may have changed, and that of the endpoint's owner was told to
// nobody: it counts only where several voters have one name.
bool Coordinator::is_back(const wire::Contact& voter, const wire::RoundConfig& round) const {
    const auto namesakes = std::count_if(round.voters.begin(), round.voters.end(),
                                         [&](const wire::Contact& other) { return other.name == voter.name; });
    return std::any_of(peers_.begin(), peers_.end(), [&](const auto& entry) {
        const auto& [id, peer] = entry;
        if (!peer.hello || peer.hello->node.name != voter.name) {
            return false;
        }
        const std::string& address = id == PeerId::kLocal ? settings_.self.address : peer.address;
        return namesakes == 1 || address == voter.address || peer.hello->node.announced_address == voter.address;
    });
}

// ---- handing over -----------------------------------------------------------------------------------------------

void Coordinator::local_gone(const Peer& local, const std::string& why) {
    const bool was_leaving = !local.hello;  // already when this coordinator was elected
    if (phase_ == Phase::kGathering && last_counter_ > 0 && (was_leaving || successor() != PeerId::kLocal)) {
        retiring_ = true;
        hand_over();
        return;
    }
    if (phase_ != Phase::kGathering && !local.finished && successor() != PeerId::kLocal) {
        retiring_ = true;
        lose(local, why);
        if (phase_ == Phase::kRunning) {  // it took no part
            stop_round(wire::StopReason::kMembership, "node " + settings_.local_name + " leaves");
        }
        settle_if_all_ready();
        return;
    }
    wire::JobOver over;
    over.exit_code = kExitInternal;
    over.origin = wire::ExitOrigin::kLauncher;
    over.why = "the coordinator's node " + settings_.local_name +
               " failed: " + (local.why_unable.empty() ? why : local.why_unable);
    end_job(std::move(over));
}

std::vector<wire::Contact> Coordinator::successors() const {
    return has_opened() ? quorum_config_.voters : quorum_.voters();
}

PeerId Coordinator::successor() const {
    PeerId first = PeerId::kLocal;
    const auto able = [&](const wire::Contact& voter) {
        const auto found = std::find_if(peers_.begin(), peers_.end(), [&](const auto& entry) {
            const auto& [id, peer] = entry;
            return id != PeerId::kLocal && peer.hello && !peer.leaving &&
                   peer.hello->node.incarnation == voter.incarnation;
        });
        first = found == peers_.end() ? PeerId::kLocal : found->first;
        return found != peers_.end();
    };
    if (settings_.authority_outside) {
        const auto any = std::find_if(peers_.begin(), peers_.end(), [](const auto& entry) {
            return entry.first != PeerId::kLocal && entry.second.hello && !entry.second.leaving;
        });
        return any == peers_.end() ? PeerId::kLocal : any->first;
    }
    const std::vector<wire::Contact> voters = successors();
    static_cast<void>(std::any_of(voters.begin(), voters.end(), able));
    return first;
}

// Nothing runs anywhere: the successor opens the next round.
void Coordinator::hand_over() {
    const PeerId next = successor();
    if (next == PeerId::kLocal) {
        wire::JobOver over;
        over.exit_code = kExitStopped;
        over.origin = wire::ExitOrigin::kLauncher;
        over.why = "node " + settings_.local_name + " was told to stop, and nobody is left to hand over to";
        end_job(std::move(over));
        return;
    }
    const std::string why = "node " + settings_.local_name + " leaves and hands over";
    const std::set<std::string>& votes = quorum_.inherited();
    wire::Retire retire{(settings_.term / 2 + 1) * 2, {}, why, {votes.begin(), votes.end()}};
    if (!settings_.authority_outside) {
        const std::string& incarnation = peers_.at(next).hello->node.incarnation;
        const std::vector<wire::Contact> voters = successors();
        retire.successor = *std::find_if(voters.begin(), voters.end(),
                                         [&](const wire::Contact& voter) { return voter.incarnation == incarnation; });
    }
    retire.agents = count_present();
    say(Severity::kWarning, "handing over to node " + peers_.at(next).hello->node.name);
    phase_ = Phase::kOver;
    ended_ = true;
    gathering_until_.reset();
    next_notice_.reset();
    lease_tick_.reset();
    for (const auto& [id, peer] : std::exchange(peers_, {})) {
        if (id != PeerId::kLocal) {
            send(id, retire);
            effects_.emplace_back(DropPeer{id});
        }
    }
    effects_.emplace_back(HandedOver{});
}

}  // namespace ddl::core
