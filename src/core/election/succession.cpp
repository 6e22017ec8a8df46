#include "core/election/succession.hpp"

#include <algorithm>

#include "core/election/ballot.hpp"
#include "core/rounds/settlement.hpp"

namespace ddl::core {

Succession::Succession(Predecessor predecessor) : former_(std::move(predecessor)), ended_voters_(former_.left) {
    for (const wire::RoundConfig& round : former_.rounds) {
        expected_ = std::max(expected_, former_.is_expected ? round.nodes : round.nodes - 1);
    }
}

// A round is identified by its generation together with the coordinator that opened it.
bool Succession::trusts(const Job& job, const wire::Hello& hello) const {
    const wire::RoundConfig& theirs = hello.config;
    return job.has_opened() || rounds().empty() ||
           std::any_of(rounds().begin(), rounds().end(), [&](const wire::RoundConfig& round) {
               const bool comparable =
                   theirs.generation == hello.last && !theirs.voters.empty() && !round.voters.empty();
               return round.generation == hello.last && (!comparable || theirs.was_opened_by(round.voters.front()));
           });
}

std::optional<wire::Death> Succession::on_welcome(const Job& job, PeerId id) {
    const Peer& peer = job.roster.at(id);
    ended_voters_.erase(peer.node().incarnation);
    if (job.has_opened()) {
        return std::nullopt;
    }
    if (rounds().empty()) {  // the election knows of no round, so learn its size from the agent's Hello
        for (const wire::RoundConfig& round : rounds_of(*peer.hello)) {
            expected_ = std::max(expected_, round.nodes - 1);
        }
    }
    // In a final round, a coordinator that is merely cut off keeps running its workers. So its loss counts as a failure
    // unless it has handed over. That failure ends the job, and no second round runs at the same time.
    const bool is_free = peer.hello->config.is_final ? former_.handed_over : former_.may_be_alive || former_.excused;
    const bool was_evicted = job.settings.terms.nodes_are_replaced && peer.hello->handed_over;
    if (peer.survivor_of < 0 || is_free || was_evicted || std::exchange(loss_counted_, true)) {
        return std::nullopt;
    }
    return loss(job, peer.hello->config);
}

std::optional<wire::Death> Succession::on_complete(const Job& job) {
    if (!former_.may_be_alive || rounds().empty() || std::exchange(former_.excused, true)) {
        return std::nullopt;
    }
    const wire::RoundConfig& last = rounds().front();
    const auto survivors = std::count_if(job.roster.begin(), job.roster.end(),
                                         [](const auto& entry) { return entry.second.survivor_of >= 0; });
    const bool is_here =
        last.voters.empty() ? survivors >= last.nodes : job.roster.find(last.voters.front().incarnation).has_value();
    return is_here || survivors == 0 ? std::nullopt : std::optional(loss(job));
}

void Succession::announce_loss(Job& job, wire::Notice notice, Generation ended) {
    job.notify_all(notice);
    announced_ = {std::move(notice), ended};
    for (const auto& [id, peer] : job.roster) {
        if (peer.hello) {
            announced_->here_since.insert(peer.node().incarnation);
        }
    }
}

void Succession::repeat_loss(Job& job, PeerId id) {
    const wire::Hello& hello = *job.roster.at(id).hello;
    if (announced_ && announced_->here_since.insert(hello.node.incarnation).second &&
        std::max(hello.last, hello.latest()) >= announced_->ended) {
        job.send(id, announced_->notice);
    }
}

// Returns the failure that stands for the loss of the previous coordinator's node. `told` is the last round as a
// surviving node reports it. If that round has no voters, only a restarted host can have taken over, so the lost node
// had this node's name.
wire::Death Succession::loss(const Job& job, const wire::RoundConfig& told) const {
    std::string node = told.voters.empty() ? job.settings.local_name : told.voters.front().name;
    if (!rounds().empty()) {
        node = rounds().front().voters.empty() ? "(unknown)" : rounds().front().voters.front().name;
    }
    return loss_of_node(node, "it was the coordinator");
}

void Succession::note_return(const wire::Hello& hello) {
    if (hello.last_group_rank >= 0) {
        returned_survivors_.insert(hello.node.incarnation);
    }
}

void Succession::note_ended(const std::string& voter) {
    ended_voters_.insert(voter);
}

void Succession::on_opened() {
    expected_ = 0;
    former_.lull.reset();
}

void Succession::hold_for_spares(const Job& job, Gathering& gathering) const {
    constexpr auto kAllCome = std::chrono::milliseconds(300);
    if (former_.agents > 0) {
        gathering.hold(job.now + kAllCome, std::min(former_.agents, job.settings.terms.max_nodes));
    }
}

Turnout Succession::turnout(const Job& job, const RoundHistory& history) const {
    const wire::JobConfig& terms = job.settings.terms;
    const JobSizes sizes = job.sizes();
    Turnout turnout{job.roster.counts().ready, job.roster.counts().present, sizes.min, sizes.max};
    turnout.survivors_missing = survivors_missing(job, history);
    turnout.more_expected = !job.has_opened() && expected_ == 0;
    if (!job.has_opened() || turnout.survivors_missing) {
        turnout.last_call = expected_ > 0 ? terms.lease : job.settings.terms.last_call_timeout;
        turnout.lull = expected_ > 0 ? former_.lull : std::nullopt;
    }
    return turnout;
}

bool Succession::survivors_missing(const Job& job, const RoundHistory& history) const {
    if (expected_ == 0) {
        return false;
    }
    if (job.roster.awaits_local_hello()) {
        return true;  // this node's own agent sends its Hello only when its workers have ended
    }
    const int survivors = job.roster.counts().ready_survivors;
    if (job.has_opened() || rounds().empty()) {
        return survivors < expected_;
    }
    return may_run_elsewhere(history, static_cast<std::size_t>(survivors), [&job](const std::string& voter) {
        const std::optional<PeerId> id = job.roster.find(voter);
        if (!id || !job.roster.at(*id).ready) {
            return Seen::kNot;
        }
        return job.roster.at(*id).is_ready_survivor() ? Seen::kAsSurvivor : Seen::kAsSpare;
    });
}

// Whether a node that has not connected may still be running one of the previous coordinator's rounds. Voters are
// checked individually, and the other nodes are only counted. Any of the rounds may have been the last one to open,
// until a node connects that took part in a later one.
bool Succession::may_run_elsewhere(const RoundHistory& history, std::size_t survivors,
                                   const std::function<Seen(const std::string& voter)>& seen) const {
    const std::size_t first = former_.is_expected ? 0 : 1;
    for (const wire::RoundConfig& round : rounds()) {
        if (round.generation < history.last_run()) {
            continue;
        }
        std::size_t accounted_for = survivors + std::max(round.voters.size(), first);
        for (std::size_t i = 0; i < round.voters.size(); ++i) {
            const std::string& voter = round.voters[i].incarnation;
            if (i >= first && seen(voter) == Seen::kNot && !ended_voters_.contains(voter)) {
                return true;
            }
            accounted_for -= seen(voter) == Seen::kAsSurvivor ? 1U : 0U;
        }
        if (static_cast<int>(accounted_for) < round.nodes) {
            return true;
        }
    }
    return false;
}

bool Succession::survivors_on_their_way(const Job& job, const RoundHistory& history) const {
    if (job.has_opened() || !loss_counted_) {
        return false;
    }
    if (rounds().empty()) {
        return expected_ == 0 || static_cast<int>(returned_survivors_.size()) < expected_;
    }
    // This node always counts as returned, because its agent may learn of the job's end without having sent a Hello.
    const std::string& self = job.settings.self.incarnation;
    const std::size_t returned = returned_survivors_.size() + 1 - returned_survivors_.count(self);
    return may_run_elsewhere(history, returned, [this, &self](const std::string& voter) {
        return voter == self || returned_survivors_.contains(voter) ? Seen::kAsSurvivor : Seen::kNot;
    });
}

}  // namespace ddl::core
