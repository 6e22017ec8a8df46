#include "core/rounds/coordinator.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "core/agent/last_words.hpp"
#include "core/rounds/first_cause.hpp"
#include "core/rounds/traces.hpp"

namespace ddl::core {
namespace {

// Whoever closes its connections before it ends (exit handlers, a `finally`) says within this time what it ends of.
constexpr auto kCauseIsSaid = std::chrono::seconds(2);

}  // namespace

Coordinator::Coordinator(CoordinatorSettings settings, Instant now)
    : settings_(std::move(settings)),
      now_(now),
      quorum_(settings_.terms.lease, settings_.self.incarnation),
      policy_(settings_.restart_rules) {
    generation_.term = settings_.term;
    start_leases();
    if (settings_.agents > 0) {  // a spare that comes a moment after the survivors still gets the hole
        constexpr auto kAllCome = std::chrono::milliseconds(300);
        hold_until_ = now_ + kAllCome;
    }
    gather(last_counter_ == 0 ? settings_.join_timeout : settings_.rejoin_timeout);
}

std::vector<CoordinatorEffect> Coordinator::step(const CoordinatorEvent& event, Instant now) {
    const Duration gap = now - std::exchange(now_, now);
    if (gap > 3 * settings_.terms.lease / 10) {
        notice_own_absence();
    }
    std::visit([this](const auto& e) { on(e); }, event);
    return std::exchange(effects_, {});
}

std::optional<Instant> Coordinator::next_deadline() const {
    std::optional<Instant> next;
    for (const auto& deadline :
         {gathering_until_, hold_until_, last_call_until_, next_notice_, growth_at_, farewell_until_, latecomers_until_,
          survivors_until_, stopping_until_, look_for_end_at_, cause_until_, lease_tick_, ask_again_at_, too_few_at_,
          ask_who_runs_at_, name_the_rest_at_, name_the_quiet_at_, steps_ ? steps_->next_deadline() : std::nullopt}) {
        if (deadline && (!next || *deadline < *next)) {
            next = deadline;
        }
    }
    return next;
}

void Coordinator::on(const PeerArrived& event) {
    Peer& peer = peers_[event.peer];
    peer.address = event.address;
    peer.heard_at = now_;
    if (!event.reached_at.empty()) {
        settings_.endpoint_host = settings_.self.address = event.reached_at;
    }
}

void Coordinator::on(const PeerSaid& event) {
    const auto found = peers_.find(event.peer);
    if (found == peers_.end()) {
        return;
    }
    found->second.heard_at = now_;
    const bool introduces =
        std::holds_alternative<wire::Hello>(event.message) || std::holds_alternative<wire::Unable>(event.message);
    if (!found->second.hello && !introduces) {
        effects_.emplace_back(DropPeer{event.peer});  // of a session with an earlier coordinator: it will greet anew
        peers_.erase(found);
        return;
    }
    std::visit([&](const auto& message) { heard(event.peer, found->second, message); }, event.message);
}

void Coordinator::on(const PeerGone& event) {
    const auto found = peers_.find(event.peer);
    if (found == peers_.end()) {
        return;
    }
    const Peer peer = std::move(found->second);
    peers_.erase(found);
    if (phase_ == Phase::kOver) {
        end_if_deserted();
        return;
    }
    if (event.peer == PeerId::kLocal && !retiring_) {
        local_gone(peer, event.why);
        return;
    }
    lose(peer, event.why);
    if (event.peer == PeerId::kLocal && phase_ == Phase::kGathering) {
        hand_over();
        return;
    }
    settle_if_all_ready();
    finish_if_all_done();
    open_if_possible();
}

void Coordinator::on(const TimePassed& /*event*/) {
    const auto due = [this](std::optional<Instant>& deadline) {
        if (!deadline || *deadline > now_) {
            return false;
        }
        deadline.reset();
        return true;
    };
    if (due(lease_tick_)) {
        lease_tick();
    }
    if (due(farewell_until_)) {
        std::erase_if(peers_, [this](const auto& entry) {
            const auto& [id, peer] = entry;
            if (id == PeerId::kLocal) {
                return false;
            }
            say(Severity::kWarning, "node " + (peer.hello ? peer.hello->node.name : peer.address) +
                                        " did not leave in time: it is not waited for");
            effects_.emplace_back(DropPeer{id});
            return true;
        });
        end_if_deserted();
    }
    const bool no_latecomers = due(latecomers_until_);
    if (due(survivors_until_) || no_latecomers) {
        end_if_deserted();
    }
    if (due(look_for_end_at_)) {
        look_for_end();
    }
    if (due(cause_until_)) {
        stop_for_failure(false);
    }
    if (due(stopping_until_)) {
        give_up_stragglers();
    }
    checkpoint_time();
    waiting_time();
    if (due(growth_at_)) {
        growth_limit_.reset();
        const bool still_here =
            std::any_of(peers_.begin(), peers_.end(), [this](const auto& entry) { return may_grow(entry.second); });
        if (still_here) {
            stop_round(wire::StopReason::kMembership, "the job grows: " + roster_text());
        }
    }
    const bool held = due(hold_until_);
    if (held || (last_call_until_ && *last_call_until_ <= now_)) {
        open_if_possible();
    }
    if (due(gathering_until_)) {
        expire_gathering();
    }
    if (due(next_notice_)) {
        constexpr auto kNoticeInterval = std::chrono::seconds(10);
        next_notice_ = now_ + kNoticeInterval;
        send_notice(progress_text());
    }
}

void Coordinator::heard(PeerId id, Peer& peer, const wire::Hello& hello) {
    const bool other_job = hello.terms.job_id_typed && hello.terms.job_id != settings_.terms.job_id;
    if (phase_ == Phase::kOver && other_job) {
        refuse(id, hello.node.name, objection(hello));
        return;
    }
    greeted_.insert(hello.node.name);
    if (static_cast<int>(greeted_.size()) >= settings_.announced_nodes) {
        latecomers_until_.reset();
    }
    if (hello.last_group_rank >= 0) {
        came_.insert(hello.node.incarnation);
    }
    if (phase_ == Phase::kOver) {
        peer.hello = hello;
        send(id, *over_);
        return;
    }
    replace_older_session(id, hello);
    if (phase_ == Phase::kOver && !over_) {
        return;  // the older session was all that a handover had waited for: nobody is known here any more
    }
    if (phase_ == Phase::kOver) {
        peer.hello = hello;
        send(id, *over_);
        return;
    }
    const std::string why_not = peer.hello ? "hello was sent twice" : objection(hello);
    if (!why_not.empty()) {
        refuse(id, hello.node.name, why_not, !other_job && phase_ == Phase::kGathering);
        return;
    }
    const bool decided = generation_.counter > 0 || !settings_.last.empty();
    if (settings_.terms.takeover && decided && hello.promised > settings_.term) {  // it could not follow this one
        effects_.emplace_back(DropPeer{id});
        effects_.emplace_back(TermLost{hello.promised, hello.config.generation.term > settings_.term});
        on(PeerGone{id, "it has promised to follow a later coordinator"});
        return;
    }
    peer.hello = hello;
    adopt(peer, hello);
    if (phase_ == Phase::kOver) {
        return;
    }
    absent_.erase(hello.node.name);
    note_shared_rank(id, hello);
    note_other_command(hello);
    send(id, wire::Welcome{settings_.terms.job_id, settings_.term, settings_.self});
    constexpr int kFewNodes = 16;  // with more the count that is said again and again is enough
    if (id != PeerId::kLocal && phase_ == Phase::kGathering && settings_.terms.max_nodes <= kFewNodes) {
        say(Severity::kInfo, "node " + hello.node.name + " (" + peer.address + ") joined: " + count_text());
    }
    end_if_too_few_can_come();
}

void Coordinator::replace_older_session(PeerId id, const wire::Hello& hello) {
    const auto older = std::find_if(peers_.begin(), peers_.end(), [&](const auto& entry) {
        const auto& known = entry.second.hello;
        return entry.first != id && entry.first != PeerId::kLocal && known &&
               known->node.incarnation == hello.node.incarnation && known->node.name == hello.node.name;
    });
    if (older != peers_.end()) {
        const PeerId older_id = older->first;
        effects_.emplace_back(DropPeer{older_id});
        on(PeerGone{older_id, "it has connected again"});
    }
}

void Coordinator::heard(PeerId id, Peer& peer, const wire::Ready& ready) {
    if (phase_ == Phase::kOver || peer.leaving) {
        return;
    }
    if (peer.member && ready.ended == generation_ && phase_ == Phase::kRunning) {
        stop_round(wire::StopReason::kFailure, "node " + name_of(peer) + " ended its workers for want of a lease");
    }
    const bool of_this_round = ready.ended == generation_ && phase_ == Phase::kStopping;
    if (peer.member && !of_this_round) {
        return;  // a late word about an older round
    }
    if (of_this_round) {
        for (wire::Death death : ready.deaths) {
            death.node = name_of(peer);
            note_death(std::move(death));
        }
        for (const wire::Trace& trace : ready.traces) {
            merge(traces_, trace);
        }
    }
    if (phase_ == Phase::kGathering && !peer.ready) {
        withdraw_proposal();  // to be made again with this node in it
    }
    peer.ready = true;
    came_at_ = now_;
    peer.store_port = ready.store_port;
    const auto lowest = std::min_element(ready.kept.begin(), ready.kept.end());
    peer.kept =
        lowest == ready.kept.end() ? std::nullopt : std::optional(std::clamp(*lowest, 0, peer.hello->node.workers - 1));
    settle_if_all_ready();
    open_if_possible();
    plan_growth(peer);
    tell_newcomer(id, peer);
}

void Coordinator::tell_newcomer(PeerId id, const Peer& peer) {
    if (phase_ != Phase::kRunning || peer.member || !peer.ready) {
        return;
    }
    if (settings_.terms.takeover && !quorum_config_.voters.empty()) {
        send(id, wire::Propose{quorum_config_, generation_, true, policy_.restart_count(), policy_.ages(now_)});
    }
    if (may_grow(peer)) {
        const bool at_once = settings_.scale_up != plan::ScaleUp::kAtCheckpoint;
        send(id, wire::Notice{"the job is running: this node takes part from its next round on, " +
                              (at_once ? "in a moment"
                                       : "after the workers' next checkpoint, or in " +
                                             decimal(seconds(settings_.scale_up_deadline)) + " s at the latest")});
    } else if (frozen_) {
        send(id, wire::Notice{"the job is finishing: this node waits as a spare"});
    } else if (places_.size() < static_cast<std::size_t>(settings_.terms.max_nodes)) {
        send(id, wire::Notice{"the job does not grow (--scale-up=never): this node waits as a spare"});
    } else if (settings_.terms.max_nodes == 1) {  // most often nobody has said how many there are
        const std::string advice = "; for one job of several nodes, try --nnodes 2 on each";
        send(id,
             wire::Notice{"the job has one node, " + settings_.local_name + ": this node waits as a spare" + advice});
        say(Severity::kWarning, "node " + peer.hello->node.name + " waits as a spare, as --nnodes is 1" + advice);
    } else {
        send(id, wire::Notice{"all " + std::to_string(settings_.terms.max_nodes) +
                              " nodes are taken: this node waits as a spare"});
    }
}

void Coordinator::heard(PeerId /*id*/, Peer& peer, const wire::Failed& failed) {
    if (!peer.member || failed.generation != generation_ || (phase_ != Phase::kRunning && phase_ != Phase::kStopping)) {
        return;
    }
    wire::Death death = failed.death;
    death.node = name_of(peer);
    note_death(death);
    if (phase_ != Phase::kRunning) {
        return;
    }
    if (has_lost_a_peer(failed.death) && !all_have_died()) {
        cause_until_ = cause_until_.value_or(now_ + kCauseIsSaid);
        return;
    }
    // Who was waited for in vain still runs, and is found by what it does.
    stop_for_failure(failed.death.kind == wire::DeathKind::kHung || last_words(failed.death).kind == Words::kTimedOut);
}

bool Coordinator::all_have_died() const {
    int workers = 0;
    for (const FormerPlace& place : places_) {
        workers += place.workers;
    }
    return static_cast<int>(deaths_.size()) >= workers;
}

void Coordinator::heard(PeerId /*id*/, Peer& peer, const wire::FirstExit& exit) {
    if (peer.member && exit.generation == generation_ && phase_ == Phase::kRunning) {
        frozen_ = true;
        growth_at_.reset();
        expect_the_rest();
    }
}

void Coordinator::heard(PeerId id, Peer& peer, const wire::Finished& finished) {
    if (!peer.member || finished.generation != generation_ || phase_ != Phase::kRunning) {
        return;
    }
    heard(id, peer, wire::FirstExit{finished.generation});
    peer.finished = true;
    finish_if_all_done();
}

template <class Other>
void Coordinator::heard(PeerId id, Peer& /*peer*/, const Other& /*message*/) {
    refuse(id, "an agent", "only a coordinator sends this message");
}

void Coordinator::send(PeerId peer, wire::Message message) {
    effects_.emplace_back(SendTo{peer, std::move(message)});
}

void Coordinator::say(Severity severity, std::string text) {
    effects_.emplace_back(Say{severity, std::move(text)});
}

}  // namespace ddl::core
