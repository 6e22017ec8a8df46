// The life of a round: gathering, opening, stopping, settling; and the end of the job.

#include <algorithm>
#include <set>
#include <utility>

#include "base/loopback.hpp"
#include "core/rounds/coordinator.hpp"
#include "core/rounds/deadlock.hpp"
#include "core/rounds/traces.hpp"

namespace ddl::core {
namespace {

constexpr auto kNoticeDelay = std::chrono::seconds(10);
constexpr auto kAloneNotice = std::chrono::seconds(3);
constexpr auto kGrowthDebounce = std::chrono::seconds(1);
constexpr auto kGrowthPatience = std::chrono::seconds(5);
constexpr std::size_t kMaxStoreClientBytes = wire::kMaxMessageBytes / 2;  // the assignment must fit into a message
constexpr Duration kLongestAge = std::chrono::hours(24);
// After a failure the deaths that had come before it are told within this time.
constexpr auto kDeathsAreKnown = std::chrono::milliseconds(200);

}  // namespace

void Coordinator::gather(Duration limit) {
    phase_ = Phase::kGathering;
    frozen_ = false;
    deaths_.clear();
    traces_.clear();
    growth_at_.reset();
    growth_limit_.reset();
    last_call_until_.reset();
    last_call_since_.reset();
    last_call_over_ = false;
    gathering_until_ = hold_until_.value_or(now_) + limit;
    const bool may_stay_alone = last_counter_ == 0 && !settings_.line_for_others.empty();
    next_notice_ = now_ + (may_stay_alone ? Duration(kAloneNotice) : Duration(kNoticeDelay));
}

// MAX ready nodes open a round at once. Fewer open it when MIN is reached and nobody is still getting ready: in the
// first round after the last call, later at once (who was lost may come back as a growth).
void Coordinator::open_if_possible() {
    if (generation_.counter == 0 && settings_.agents > 0 &&
        count_ready() >= std::min(settings_.agents, settings_.terms.max_nodes)) {
        hold_until_.reset();
    }
    if (phase_ != Phase::kGathering || proposal_ || retiring_ || hold_until_) {
        return;
    }
    if (last_call_until_ && *last_call_until_ <= now_) {
        last_call_over_ = true;
        last_call_until_.reset();
        last_call_since_.reset();
    }
    const int ready = count_ready();
    if (ready >= settings_.terms.max_nodes) {
        inherit_if_all_are_back();
    }
    if (!has_authority()) {
        return;
    }
    const bool waits = survivors_missing();
    if (ready >= settings_.terms.max_nodes && !waits) {
        propose_round();
        return;
    }
    if (ready < settings_.terms.min_nodes || waits_for_the_rest()) {
        last_call_until_.reset();
        last_call_since_.reset();
        return;
    }
    const bool all_here = ready == count_present() && !waits;
    if (last_counter_ > 0 && all_here && (generation_.counter > 0 || (expected_ > 0 && !starts_afresh()))) {
        propose_round();
        return;
    }
    if (generation_.counter > 0 && !waits) {
        return;
    }
    if (last_call_over_) {
        propose_round();
    } else {  // it becomes shorter when the first survivor comes
        last_call_since_ = last_call_since_.value_or(now_);
        last_call_until_ = *last_call_since_ + last_call();
    }
}

// The job runs elsewhere, and nobody here knows its rounds: those of this process alone were beside it.
bool Coordinator::waits_for_the_rest() const {
    const bool all_here = count_ready() >= settings_.terms.max_nodes;
    if (!settings_.job_runs_elsewhere || generation_.counter > 0 || all_here) {
        return false;
    }
    const std::vector<wire::Contact> voters = quorum_.voters();
    const bool only_own = !voters.empty() && voters.front().incarnation == settings_.self.incarnation;
    return last_counter_ == 0 || (settings_.gave_way && only_own);
}

// After a takeover a survivor that does not come may run its workers until its lease is over. An owner of the endpoint
// that starts afresh listens first whether its job goes on elsewhere.
Duration Coordinator::last_call() const {
    constexpr Duration kListen = std::chrono::seconds(3);
    Duration survivors = settings_.terms.lease;
    if (settings_.survivors_come_within > Duration::zero()) {
        const Instant since = last_call_since_.value_or(now_);
        survivors = std::min(survivors, std::max(came_at_, since) - since + settings_.survivors_come_within);
    }
    const Duration longest = expected_ > 0 ? survivors : settings_.last_call_timeout;
    return starts_afresh() ? std::max(longest, kListen) : longest;
}

bool Coordinator::starts_afresh() const {
    return settings_.terms.takeover && settings_.last.empty() && generation_.counter == 0;
}

void Coordinator::propose_round() {
    if (!judge_absent_former()) {
        return;
    }
    Proposal proposal;
    proposal.order = place(candidates(), places_, static_cast<std::size_t>(settings_.terms.max_nodes));
    proposal.config = config_of(proposal.order);
    proposal.config.generation = {generation_.term, last_counter_ + 1};
    ++last_counter_;
    proposal.sent_at = now_;
    last_call_until_.reset();
    last_call_since_.reset();
    proposal_ = std::move(proposal);
    ask_voters();
}

void Coordinator::open_round() {
    const Proposal proposal = std::move(*std::exchange(proposal_, std::nullopt));
    const std::vector<Candidate>& order = proposal.order;
    generation_ = proposal.config.generation;
    last_run_ = generation_;
    quorum_config_ = proposal.config;
    quorum_.agreed(proposal.config, proposal.sent_at);
    expected_ = 0;
    former_judged_ = true;
    opened_at_ = now_;
    phase_ = Phase::kRunning;
    gathering_until_.reset();
    last_call_until_.reset();
    last_call_since_.reset();
    next_notice_.reset();
    places_.clear();
    for (auto& [id, peer] : peers_) {
        peer.member.reset();
        peer.survivor_of = -1;
        peer.finished = false;
        peer.silent_since.reset();
    }
    std::vector<wire::Assignment> assignments = assign_ranks(order);
    for (std::size_t i = 0; i < order.size(); ++i) {
        Peer& peer = peers_[order[i].peer];
        peer.member = assignments[i].group_rank;
        peer.survivor_of = assignments[i].group_rank;
        peer.ready = false;
        peer.kept.reset();
        places_.push_back({order[i].facts.name, order[i].facts.workers});
        send(order[i].peer, complete(std::move(assignments[i]), order));
    }
    size_ = std::max(size_, static_cast<int>(order.size()));
    for (const auto& [id, peer] : peers_) {
        tell_newcomer(id, peer);
    }
    compare_programs(order);
}

wire::Assignment Coordinator::complete(wire::Assignment assignment, const std::vector<Candidate>& order) const {
    const Candidate& first = order.front();
    const Peer& peer = peers_.at(order[static_cast<std::size_t>(assignment.group_rank)].peer);
    assignment.generation = generation_;
    assignment.config = quorum_config_;
    assignment.lease_beat = peer.beat;
    assignment.lease_limit = lease_limit(order[static_cast<std::size_t>(assignment.group_rank)].peer);
    assignment.restart_count = policy_.restart_count();
    assignment.restart_ages = policy_.ages(now_);
    assignment.master_addr = master_address(first);
    assignment.master_port = peers_.at(first.peer).store_port;
    assignment.serves_store = assignment.group_rank == 0;
    if (assignment.serves_store) {
        assignment.store_clients = store_clients(order);
    }
    return assignment;
}

std::string Coordinator::master_address(const Candidate& first) const {
    if (!first.facts.announced_address.empty()) {
        return first.facts.announced_address;
    }
    return first.owns_endpoint ? settings_.endpoint_host : seen_by_all(first.facts.connection_address);
}

// An agent beside this one may have come by 127.0.0.1, which leads others to themselves.
std::string Coordinator::seen_by_all(const std::string& address) const {
    const std::string& own = settings_.self.address;
    return is_loopback(address) && !is_loopback(own) && !own.empty() ? own : address;
}

std::vector<std::string> Coordinator::store_clients(const std::vector<Candidate>& order) const {
    std::set<std::string> addresses;
    std::size_t bytes = 0;
    const auto add = [&](const std::string& address) {
        constexpr std::size_t kPunctuation = 3;
        const std::size_t size = address.size() + kPunctuation;
        if (!address.empty() && bytes + size <= kMaxStoreClientBytes && addresses.insert(address).second) {
            bytes += size;
        }
    };
    for (const Candidate& candidate : order) {
        const std::string& seen = peers_.at(candidate.peer).address;
        if (candidate.peer != PeerId::kLocal && seen != candidate.facts.connection_address) {
            add(std::string(wire::kSeenTranslated));
        }
        add(seen);
    }
    for (const Candidate& candidate : order) {
        std::for_each(candidate.facts.addresses.begin(), candidate.facts.addresses.end(), add);
    }
    return {addresses.begin(), addresses.end()};
}

std::vector<Candidate> Coordinator::candidates() const {
    std::vector<Candidate> all;
    for (const auto& [id, peer] : peers_) {
        if (!peer.ready || peer.leaving) {
            continue;
        }
        Candidate& candidate = all.emplace_back();
        candidate.peer = id;
        candidate.facts = peer.hello->node;
        candidate.owns_endpoint = id == PeerId::kLocal;
        if (settings_.terms.backend == "static" && (id == PeerId::kLocal || candidate.facts.requested_rank == 0)) {
            // The workers' store is at the endpoint's own port.
            candidate.facts.requested_rank = id == PeerId::kLocal ? std::optional(0) : std::nullopt;
        }
        candidate.reachable = candidate.owns_endpoint || !candidate.facts.announced_address.empty() ||
                              candidate.facts.connection_address == peer.address;
        candidate.survivor_of = peer.survivor_of;
        candidate.kept = peer.kept;
    }
    return all;
}

// A job that does not grow takes in spares for nodes that it has lost. They may come after the round has opened: those
// of a coordinator that was lost have to find the next one.
bool Coordinator::may_grow(const Peer& peer) const {
    const int limit = settings_.scale_up == plan::ScaleUp::kNever ? size_ : settings_.terms.max_nodes;
    const bool room = static_cast<int>(places_.size()) < std::min(limit, settings_.terms.max_nodes);
    return phase_ == Phase::kRunning && !frozen_ && room && peer.ready && !peer.member && !peer.leaving;
}

// Nodes that trickle in cost one restart: the round changes when none has come for a moment, or patience ends.
void Coordinator::plan_growth(const Peer& peer) {
    if (!may_grow(peer)) {
        return;
    }
    if (settings_.scale_up == plan::ScaleUp::kAtCheckpoint) {
        growth_at_ = growth_at_.value_or(now_ + settings_.scale_up_deadline);
        seek_checkpoint(*growth_at_);
        return;
    }
    if (!growth_limit_) {
        growth_limit_ = now_ + kGrowthPatience;
    }
    growth_at_ = std::min(now_ + kGrowthDebounce, *growth_limit_);
}

// A death may be told twice, by Failed and by Ready, delayed differently: the earlier date is nearer to the truth.
void Coordinator::note_death(wire::Death death) {
    const Instant at = now_ - std::clamp(death.age, Duration::zero(), kLongestAge);
    const auto known = std::find_if(deaths_.begin(), deaths_.end(), [&](const DatedDeath& other) {
        return death.kind != wire::DeathKind::kNodeLost && other.death.rank == death.rank;
    });
    if (known == deaths_.end()) {
        deaths_.push_back({std::move(death), at});
    } else {
        known->at = std::min(known->at, at);
    }
}

void Coordinator::stop_round(wire::StopReason reason, const std::string& why, bool trace) {
    phase_ = Phase::kStopping;
    stop_reason_ = std::exchange(cause_until_, std::nullopt) ? wire::StopReason::kFailure : reason;
    growth_at_.reset();
    forget_checkpoint();
    forget_waiting();
    next_notice_ = now_ + kNoticeDelay;
    stopping_until_ = now_ + settings_.farewell_timeout;
    stopped_at_ = now_;
    // Ranks of a job that hangs have nothing more to say. Without a death (a lease or the quorum was lost) another
    // round follows, whatever the budget.
    const bool may_be_last = stop_reason_ == wire::StopReason::kFailure && !trace && !deaths_.empty();
    last_ = may_be_last && policy_.is_used_up(now_);
    const bool look_again = may_be_last && !last_ && policy_.cause_matters();
    look_for_end_at_ = look_again ? std::optional(now_ + kDeathsAreKnown) : std::nullopt;
    send_stop({generation_, stop_reason_, why, trace, last_});
}

void Coordinator::stop_for_failure(bool trace) {
    stop_round(wire::StopReason::kFailure, describe(in_causal_order(deaths_).front()), trace);
}

void Coordinator::send_stop(const wire::Stop& stop) {
    for (const auto& [id, peer] : peers_) {
        if (peer.member && !peer.leaving) {
            send(id, stop);
        }
    }
}

// Whether an exit code or a crash loop ends the job depends on the first cause.
void Coordinator::look_for_end() {
    const std::vector<wire::Death> deaths = in_causal_order(deaths_);
    if (phase_ == Phase::kStopping && !deaths.empty() &&
        policy_.would_end(deaths, stopped_at_ - opened_at_, stopped_at_)) {
        send_stop({generation_, stop_reason_, describe(deaths.front()), false, true});
    }
}

// A node that does not end its workers is frozen or cut off: it is lost. Its workers find the next round's store
// closed.
void Coordinator::give_up_stragglers() {
    std::vector<PeerId> stragglers;
    for (const auto& [id, peer] : peers_) {
        if (peer.member && !peer.ready && id != PeerId::kLocal) {
            stragglers.push_back(id);
        }
    }
    const std::string limit = std::to_string(static_cast<long>(seconds(settings_.farewell_timeout)));
    for (const PeerId id : stragglers) {
        effects_.emplace_back(DropPeer{id});
        on(PeerGone{id, "did not end its workers within " + limit + " s"});
    }
}

void Coordinator::settle_if_all_ready() {
    if (phase_ != Phase::kStopping) {
        return;
    }
    const bool all_ready = std::all_of(peers_.begin(), peers_.end(), [](const auto& entry) {
        const Peer& peer = entry.second;
        return !peer.member || peer.ready;
    });
    if (all_ready) {
        settle();
    }
}

void Coordinator::settle() {
    stopping_until_.reset();
    look_for_end_at_.reset();
    for (DatedDeath& dated : deaths_) {
        dated.death.age = now_ - dated.at;  // they came with messages of different times
    }
    std::vector<wire::Death> deaths = in_causal_order(std::exchange(deaths_, {}));
    if (std::optional<wire::Death> stuck = stuck_rank(deaths, traces_)) {
        stuck->node = node_of(stuck->rank);
        std::erase_if(deaths, [&stuck](const wire::Death& death) {
            return left_early(death) || (death.kind == wire::DeathKind::kHung && death.rank == stuck->rank);
        });
        deaths.insert(deaths.begin(), std::move(*stuck));
    }
    for (auto& [id, peer] : peers_) {
        peer.member.reset();
        peer.finished = false;
    }
    // A failure while a round changes its membership was caused by nobody's fault that a restart would mend.
    const bool failed = std::any_of(deaths.begin(), deaths.end(),
                                    [](const wire::Death& death) { return !death.told_to_end && !left_early(death); });
    if (stop_reason_ == wire::StopReason::kFailure && failed) {
        // How long the workers took to end afterwards counts for nothing.
        if (!judge(deaths, stopped_at_ - opened_at_, stopped_at_)) {
            return;
        }
    }
    gather(settings_.rejoin_timeout);
    if (retiring_) {
        hand_over();
        return;
    }
    open_if_possible();
}

std::string Coordinator::node_of(int rank) const {
    for (std::size_t i = 0; i < places_.size(); ++i) {
        rank -= places_[i].workers;
        if (rank < 0) {
            const auto here = std::find_if(peers_.begin(), peers_.end(), [&](const auto& entry) {
                return entry.second.member == static_cast<int>(i) && entry.second.hello;
            });
            return here == peers_.end() ? places_[i].name : name_of(here->second);
        }
    }
    return "";
}

// Whether there is another round.
bool Coordinator::judge(const std::vector<wire::Death>& deaths, Duration round_age, Instant at) {
    RestartPolicy::Decision decision = policy_.judge(deaths, round_age, at);
    if (decision.over) {
        decision.over->deaths = deaths;
        put_odd_ones_first(traces_);
        decision.over->traces = std::exchange(traces_, {});
        end_job(std::move(*decision.over));
        return false;
    }
    if (decision.delay > Duration::zero()) {
        hold_until_ = now_ + decision.delay;
    }
    const wire::Death& first = deaths.front();
    const std::string log = first.log_file.empty() ? "" : " (" + first.node + ":" + first.log_file + ")";
    send_notice(describe_with_error(first) + log + "; " + decision.text);
    return true;
}

}  // namespace ddl::core
