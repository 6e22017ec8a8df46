#include "core/node.hpp"

#include <algorithm>
#include <utility>

#include "base/dns_cache.hpp"
#include "base/loopback.hpp"
#include "core/deadline.hpp"
#include "core/election/service_election.hpp"
#include "core/election/voter_election.hpp"
#include "core/rounds/coordinator.hpp"

namespace ddl::core {
namespace {

template <class... Kinds>
bool is_any_of(const wire::Message& message) {
    return (std::holds_alternative<Kinds>(message) || ...);
}

std::unique_ptr<Election> make_election(const NodeSettings& settings) {
    if (settings.coordinator.terms.backend == "etcd") {
        return std::make_unique<ServiceElection>(settings.coordinator.terms.interruption > Duration::zero());
    }
    return std::make_unique<VoterElection>(settings.coordinator.terms, settings.coordinator.self, settings.endpoints);
}

}  // namespace

std::optional<std::string> stop_request_in(const NodeEvent& event) {
    const auto* said = std::get_if<CallSaid>(&event);
    const auto* stopped = said != nullptr ? std::get_if<wire::JobStopped>(&said->message) : nullptr;
    return stopped != nullptr && stopped->incarnation == said->incarnation ? std::optional(stopped->why) : std::nullopt;
}

Node::Node(const NodeSettings& settings, Instant now)
    : settings_(settings), now_(now), agent_(settings.agent, now), election_(make_election(settings)) {
}

Node::Node(Node&&) noexcept = default;
Node::~Node() = default;

std::vector<NodeEffect> Node::step(const NodeEvent& event, Instant now) {
    const Duration lease = settings_.coordinator.terms.lease;
    if (now - std::exchange(now_, now) > longest_pause(lease) &&
        now - next_deadline().value_or(now) > longest_pause(lease)) {
        suspended_until_ = now + lease;
    }
    route(event);
    work();
    if (agent_.idle()) {
        close_kept_connections();
    }
    return std::exchange(effects_, {});
}

std::optional<Instant> Node::next_deadline() const {
    return earliest({agent_.next_deadline(), election_->next_deadline(),
                     coordinator_ ? coordinator_->next_deadline() : std::nullopt,
                     probe_ ? probe_->answer_by : std::nullopt});
}

std::optional<Overview> Node::overview(Instant now) const {
    return coordinator_ ? std::optional(coordinator_->overview(now)) : std::nullopt;
}

std::optional<PeerId> Node::member_at(const std::string& address) const {
    return coordinator_ ? coordinator_->member_at(address) : std::nullopt;
}

std::optional<Stall> Node::stall() const {
    return coordinator_ ? coordinator_->stall() : std::nullopt;
}

Generation Node::coordinated_round() const {
    return coordinator_ && coordinator_->standing().opened ? coordinator_->round_in_progress().generation
                                                           : Generation{};
}

// ---- what comes in ----------------------------------------------------------------------------------------------

void Node::route(const NodeEvent& event) {
    wire::Contact& self = settings_.coordinator.self;
    const auto is_probe = [this](const auto& call) {
        return probe_ && probe_->call == call.incarnation;
    };
    const Cases cases{
        [this](const AgentEvent& e) { on_agent_event(e); },
        [this](const NodeTime& /*e*/) { on_time(); },
        [this, &self](const PortOpened& e) {
            at_an_endpoint_ = e.candidate;
            self.port = e.port;
            self.address = e.host.empty() ? self.address : e.host;
            election_->reached_at(self);
        },
        [this](const OwnsEndpoint& e) {
            known_by_ = e.named ? KnownBy::kEndpoint : KnownBy::kNothingYet;
            to_election(BecameHost{});
        },
        [this](const EndpointElsewhere& e) {
            if (coordinator_ && !coordinator_->standing().opened) {
                end_probe();
                probe_ = {e.endpoint.incarnation};
                emit(Call{e.endpoint});
            }
        },
        [this](const PortTaken& e) {
            port_taken_ = e.why;
            probe_ = {e.holder.incarnation, now_ + std::chrono::seconds(1)};
            emit(Call{e.holder});
        },
        [this](const PortArrived& e) { on_port_arrived(e); },
        [this](const PortSaid& e) { on_port_said(e.peer, e.message); },
        [this](const PortGone& e) { on_port_gone(e); },
        [this](const LinkUp& e) {
            if (!coordinator_) {
                link_.up = e;
                to_agent(SessionUp{e.own_address, false});
            }
        },
        [this](const LinkSaid& e) {
            if (link_.up) {
                on_coordinator_said(e.message);
            }
        },
        [this](const LinkDown& e) { on_link_down(e.why, true); },
        [this](const LinkInterrupted& e) { on_link_interrupted(e.why); },
        [this, &self, is_probe](const CallUp& e) {
            is_probe(e) ? emit(SayTo{e.incarnation, wire::Seek{settings_.coordinator.terms.job_id, self.incarnation}})
                        : to_election(e);
        },
        [this, is_probe](const CallSaid& e) { is_probe(e) ? on_probe_answer(e.message) : to_election(e); },
        [this, is_probe](const CallDown& e) { is_probe(e) && probe_->answer_by ? give_up_port() : to_election(e); },
        [this](const MayLeadUntil& e) { to_coordinator(e); },
        [this](const JobExamined& e) { to_coordinator(e); },
        [this](const RestartRequested& e) { to_coordinator(e); },
        [this](const Resized& e) {
            resized_to_ = e.nodes;
            to_coordinator(e);
        },
        [this](const SnapshotNeeds& e) {
            snapshot_needs_ = e;
            to_coordinator(e);
        },
        [this](const RoundWritten& e) { to_coordinator(e); },
        [this](const auto& decision_of_a_service) { to_election(decision_of_a_service); },
    };
    std::visit(cases, event);
}

void Node::on_port_arrived(const PortArrived& event) {
    callers_[event.peer] = {event.address};
    learn_address(event.own_address);
}

void Node::on_agent_event(const AgentEvent& event) {
    const std::vector<int>& forwarded = settings_.agent.forward_signals;
    const auto* signal = std::get_if<SignalCame>(&event);
    const auto* judged = std::get_if<WorkerJudged>(&event);
    const auto* checked = std::get_if<HardwareChecked>(&event);
    if ((signal != nullptr && std::find(forwarded.begin(), forwarded.end(), signal->signal) == forwarded.end()) ||
        (judged != nullptr && judged->verdict.kind == wire::VerdictKind::kExcludeNode) ||
        (checked != nullptr && agent_.leaves_for(checked->fault)) || std::holds_alternative<NodeCheckFailed>(event)) {
        to_election(LeavingJob{});
    }
    if (signal != nullptr && signal->job_stops) {
        stop_request_ = signal->request;
    }
    if (signal != nullptr && coordinator_) {
        SignalCame with_round = *signal;
        with_round.coordinated_round = coordinator_->round_without_own_workers();
        to_agent(with_round);
    } else {
        to_agent(event);
    }
}

void Node::on_port_said(PeerId id, const wire::Message& message) {
    const auto caller = callers_.find(id);
    if (caller == callers_.end()) {
        return;
    }
    if (!stop_request_.empty() && is_any_of<wire::VoteRequest, wire::Seek, wire::Redirect>(message)) {
        emit(ToPort{id, wire::JobStopped{settings_.coordinator.self.incarnation, stop_request_}});
    }
    // A coordinator that stops the job does not make way for a successor, whose nodes it may still have to tell.
    if ((agent_.has_left() && is_any_of<wire::VoteRequest>(message)) ||
        (coordinator_ && !stop_request_.empty() && is_any_of<wire::Redirect>(message))) {
        return;
    }
    if (!coordinator_ || is_any_of<wire::VoteRequest, wire::Seek, wire::Redirect>(message)) {
        to_election(CallerSaid{id, message});
        return;
    }
    if (!std::exchange(caller->second.is_peer, true)) {
        const bool learned = known_by_ > KnownBy::kNothingYet;
        to_coordinator(PeerArrived{id, caller->second.address, learned ? settings_.coordinator.self.address : ""});
    }
    to_coordinator(PeerSaid{id, message});
}

void Node::on_port_gone(const PortGone& gone) {
    callers_.erase(gone.peer);
    to_election(CallerGone{gone.peer});
    to_coordinator(PeerGone{gone.peer, gone.why});
}

void Node::on_link_down(const std::string& why, bool ended) {
    if (end_session()) {
        to_agent(SessionDown{why});
        to_election(LeaderLost{ended});
        dial();
    } else if (link_.next) {  // there is nothing left to keep
        dial(link_.next->leader);
    }
}

void Node::on_link_interrupted(const std::string& why) {
    if (!link_.up || finished_) {
        return;
    }
    if (settings_.agent.speaks_for_others()) {
        emit(Say{Severity::kWarning, {"the connection to the coordinator failed (" + why + "); connecting again"}});
    }
    to_election(LeaderUnreachable{});
}

void Node::on_coordinator_said(const wire::Message& message) {
    wire::JobConfig& terms = settings_.coordinator.terms;
    const auto* refused = std::get_if<wire::Refused>(&message);
    // A node that could not bind the port normally answers a refusal by reporting that the port is taken. But once the
    // probe has ended, the port's holder counts as a node of this job. If that node has the same job id or runs another
    // release, its own reason for the refusal is reported, because that tells the user what to change.
    const bool is_for_release = refused != nullptr && refused->release != wire::own_release() && terms.max_nodes > 1;
    const bool has_own_id = refused != nullptr && terms.job_id_typed && refused->job_id == terms.job_id;
    const bool is_by_own_job = (has_own_id || is_for_release) && !probe_;
    if (!port_taken_.empty() && !is_by_own_job && is_any_of<wire::Refused, wire::JobOver>(message)) {
        give_up_port(refused == nullptr && terms.job_id_typed);
    } else if (refused != nullptr && link_.up && settings_.shares_ports && terms.job_id_typed &&
               !refused->job_id.empty() && refused->job_id != terms.job_id) {
        on_link_down("job " + refused->job_id + " has that port", false);
    } else if (refused != nullptr && link_.up && may_be_misled(*refused)) {
        on_link_down("its name still resolves to a pod of another job", false);
    } else if (is_any_of<wire::Redirect>(message)) {
        to_election(CallSaid{"", message});
    } else if (is_any_of<wire::JobStopped>(message) ||
               (agent_.has_left() && is_any_of<wire::VoteRequest, wire::Propose>(message))) {
        return;
    } else if (is_any_of<wire::VoteRequest>(message)) {
        to_election(LeaderSaid{message});
    } else if (const auto* retire = std::get_if<wire::Retire>(&message)) {
        if (retire->agents > 0) {  // else it has only lost its office
            chronicle_.on_handover();
            link_.handed_over = true;
        }
        link_.up.reset();
        dial();
        to_agent(SessionDown{retire->why, !retire->successor.name.empty()});
        to_election(LeaderSaid{message});
    } else if (const auto* welcome = std::get_if<wire::Welcome>(&message)) {
        if (!std::exchange(port_taken_, "").empty()) {
            end_probe();
        }
        link_.leader = welcome->coordinator.incarnation;
        link_.leader_leaves = false;
        link_.misled_since.reset();
        terms.job_id = welcome->job_id;  // it stays the job's, whoever coordinates next
        to_election(*welcome);
        to_agent(FromCoordinator{message});
    } else {
        if (const auto* notice = std::get_if<wire::Notice>(&message); notice != nullptr && notice->settings) {
            terms.adopt(*notice->settings);  // they stay the job's, too
            to_election(LeaderSaid{message});
        }
        if (const auto* lease = std::get_if<wire::Lease>(&message)) {
            link_.leader_leaves = lease->leaving;
        }
        link_.handed_over = link_.handed_over && !is_any_of<wire::Propose, wire::Assignment>(message);
        if (is_any_of<wire::Lease, wire::Propose, wire::Assignment>(message)) {
            to_election(LeaderSaid{message});
        }
        to_agent(FromCoordinator{message});
    }
}

// A stale DNS answer can lead a pod to another job. If it lasts, it is not stale: then another id is a mistake, and
// another name is a second name of the same endpoint.
bool Node::may_be_misled(const wire::Refused& refused) {
    wire::JobConfig& terms = settings_.coordinator.terms;
    wire::JobConfig theirs;
    theirs.job_id = refused.job_id;
    theirs.endpoint_name = refused.endpoint_name;
    const bool other_id = terms.job_id_typed && !refused.job_id.empty() && refused.job_id != terms.job_id;
    if (terms.endpoint_name.empty() || !(other_id || terms.has_another_endpoint_than(theirs))) {
        return false;
    }
    link_.misled_since = link_.misled_since.value_or(now_);
    if (now_ - *link_.misled_since < kStaleNameLasts) {
        return true;
    }
    terms.endpoint_name.clear();
    return !other_id;
}

void Node::on_time() {
    const auto is_due = [this](std::optional<Instant> deadline) {
        return take_if_due(deadline, now_);
    };
    if (is_due(agent_.next_deadline())) {
        to_agent(AgentTime{});
    }
    if (coordinator_ && is_due(coordinator_->next_deadline())) {
        to_coordinator(TimePassed{});
    }
    if (is_due(election_->next_deadline())) {
        to_election(ElectionTime{});
    }
    if (probe_ && is_due(probe_->answer_by)) {
        give_up_port();
    }
}

// ---- between the parts ------------------------------------------------------------------------------------------

void Node::work() {
    const auto perform_all = [this](auto effects) {
        for (auto& effect : effects) {
            perform(std::move(effect));
        }
    };
    for (; !queue_.empty(); queue_.pop_front()) {
        if (const auto* for_agent = std::get_if<AgentEvent>(&queue_.front())) {
            chronicle_.on_event(*for_agent, now_);
            perform_all(agent_.step(*for_agent, now_));
        } else if (const auto* for_election = std::get_if<ElectionEvent>(&queue_.front())) {
            perform_all(election_->step(*for_election, now_));
        } else if (coordinator_) {
            const LeadsIn before = coordinator_->standing();
            const RoundInProgress round_before = coordinator_->round_in_progress();
            std::vector<CoordinatorEffect> effects =
                coordinator_->step(std::get<CoordinatorEvent>(queue_.front()), now_);
            if (const LeadsIn standing = coordinator_->standing(); standing != before) {
                end_probe();
                to_election(standing);
            }
            if (const RoundInProgress round = coordinator_->round_in_progress(); round != round_before) {
                to_election(round);
            }
            for (const wire::JobEvent& news : coordinator_->news()) {
                chronicle_.note(news, now_);
            }
            perform_all(std::move(effects));
        }
    }
}

void Node::perform(AgentEffect&& effect) {
    chronicle_.on_effect(effect, now_);
    const Cases cases{
        [this](ToCoordinator& e) { tell_coordinator(std::move(e.message)); },
        [this](DropSession& /*e*/) {
            if (end_session()) {
                to_election(LeaderLost{false});
                link_.next = Dial{};
            }
        },
        [this](Finish& e) {
            finished_ = true;
            to_coordinator(PeerGone{PeerId::kLocal, "its agent has ended with " + std::to_string(e.exit_code)});
            emit(e);
        },
        [this](auto& outward) { emit(std::move(outward)); },
    };
    std::visit(cases, effect);
}

void Node::tell_coordinator(wire::Message message) {
    if (auto* hello = std::get_if<wire::Hello>(&message)) {
        election_->describe(*hello);
        hello->node.hub_port = settings_.coordinator.self.port;
        hello->node.candidate = at_an_endpoint_;
        hello->terms.adopt(settings_.coordinator.terms);
        hello->terms.endpoint_name = settings_.coordinator.terms.endpoint_name;
        hello->handed_over = link_.handed_over && hello->terms.nodes_are_replaced;
        greeted_ = coordinates();
    }
    if (coordinator_ && greeted_) {
        to_coordinator(PeerSaid{PeerId::kLocal, std::move(message)});
    } else if (link_.up) {
        emit(ToLink{std::move(message)});
    }
}

void Node::perform(CoordinatorEffect&& effect) {
    const Cases cases{
        [this](SendTo& e) {
            e.peer == PeerId::kLocal ? on_coordinator_said(e.message) : emit(ToPort{e.peer, std::move(e.message)});
        },
        [this](DropPeer& e) {
            if (callers_.erase(e.peer) > 0) {
                emit(DropAtPort{e.peer});
            }
        },
        [this](CoordinationEnded& /*e*/) { emit(MayLeave{}); },
        [this](TermLost& e) { to_election(e); },
        [this](HandedOver& e) {
            coordinator_.reset();
            e.node_stays = !finished_;
            to_election(e);
            emit(MayLeave{});
            if (e.node_stays) {
                dial();
                to_agent(SessionDown{"this node has handed the coordinator role over", true});
            }
        },
        [this](auto& outward) { emit(std::move(outward)); },
    };
    std::visit(cases, effect);
}

void Node::perform(ElectionEffect&& effect) {
    const Cases cases{
        [this](Lead& e) { lead(std::move(e)); },
        [this](Follow& e) { follow(e); },
        [this](StepDown& e) { step_down(e); },
        [this](LookElsewhere& /*e*/) {
            if (link_.next) {
                link_.next = Dial{};
            } else if (!link_.up) {
                dial();
            }
        },
        [this](Abandon& e) {
            if (end_session()) {
                to_agent(SessionDown{e.why});
                link_.next = Dial{};
            }
        },
        [this](Reply& e) {
            if (callers_.contains(e.caller)) {
                emit(ToPort{e.caller, std::move(e.message)});
            }
        },
        [this](ToLeader& e) { tell_coordinator(std::move(e.message)); },
        [this](VoterEnded& e) { to_coordinator(e); },
        [this](MayLeadUntil& e) { to_coordinator(e); },
        [this](auto& outward) { emit(std::move(outward)); },
    };
    std::visit(cases, effect);
}

// ---- the office -------------------------------------------------------------------------------------------------

void Node::lead(Lead office) {
    emit(StopDialling{});
    link_.next.reset();
    if (end_session()) {
        to_agent(SessionDown{"this node coordinates now"});
    }
    CoordinatorSettings settings = settings_.coordinator;
    if (!office.own_address.empty()) {
        settings.endpoint_host = settings.self.address = office.own_address;
    }
    office.predecessor.excused |= std::exchange(link_.leader_leaves, false) || now_ < suspended_until_;
    office.predecessor.handed_over = link_.handed_over;
    coordinator_ = std::make_unique<Coordinator>(std::move(settings), election_->mandate(office), now_);
    greeted_ = false;
    if (resized_to_) {
        to_coordinator(Resized{*resized_to_});
    }
    to_coordinator(snapshot_needs_);
    to_coordinator(PeerArrived{PeerId::kLocal, ""});
    to_agent(SessionUp{"", true});
    if (!office.predecessor.rounds.empty()) {
        to_agent(RoundAwaited{office.predecessor.rounds.back().generation});
    }
    for (const auto& [id, hello] : office.waiting) {
        on_port_said(id, hello);
    }
}

void Node::follow(const Follow& order) {
    const wire::Contact& leader = order.leader;
    if (!order.greet_again && link_.up && link_.up->host == leader.address && link_.up->port == leader.port) {
        return;
    }
    if (end_session()) {
        to_agent(SessionDown{"node " + leader.name + " coordinates now", true});
    }
    if (link_.next && leader.incarnation == link_.leader) {
        link_.next = Dial{leader};
    } else {
        dial(leader);
    }
    to_agent(RoundAwaited{order.awaits});
}

void Node::step_down(const StepDown& order) {
    if (!std::exchange(coordinator_, nullptr)) {
        return;
    }
    for (const auto& [id, caller] : callers_) {
        if (!caller.is_peer) {
            continue;
        }
        if (order.successor) {
            emit(ToPort{id, *order.successor});
        }
        if (order.say_why) {
            when_idle_.emplace_back(ToPort{id, wire::Retire{0, {}, order.why}});
        }
        when_idle_.emplace_back(DropAtPort{id});
    }
    std::erase_if(callers_, [](const auto& entry) { return entry.second.is_peer; });
    dial();
    to_agent(SessionDown{order.why, order.replaced});
}

// ---- connections ------------------------------------------------------------------------------------------------

bool Node::end_session() {
    return std::exchange(link_.up, std::nullopt).has_value();
}

void Node::dial(std::optional<wire::Contact> leader) {
    link_.next.reset();
    emit(Dial{std::move(leader)});
}

void Node::close_kept_connections() {
    if (link_.next) {
        dial(link_.next->leader);
    }
    for (NodeEffect& effect : std::exchange(when_idle_, {})) {
        emit(std::move(effect));
    }
}

// The first IPv4 address at which somebody from outside has reached this process, else the first of IPv6.
void Node::learn_address(const std::string& address) {
    const KnownBy kind = address.find(':') == std::string::npos ? KnownBy::kIpv4 : KnownBy::kIpv6;
    if (known_by_ != KnownBy::kEndpoint && kind > known_by_ && !address.empty() && !is_loopback(address)) {
        known_by_ = kind;
        settings_.coordinator.self.address = settings_.coordinator.endpoint_host = address;
        election_->reached_at(settings_.coordinator.self);
    }
}

void Node::on_probe_answer(const wire::Message& message) {
    using Finding = EndpointProbe::Finding;
    const auto* answer = std::get_if<wire::Redirect>(&message);
    wire::JobConfig terms = settings_.coordinator.terms;
    const wire::NodeFacts& node = settings_.agent.node;
    if (answer != nullptr && terms.backend == "c10d" && (node.requested_rank || node.scheduler_order)) {
        terms.command_digest = answer->terms.command_digest;  // admission judges a numbered node's own arguments
    }
    const Finding finding =
        answer == nullptr ? Finding::kNothingYet : probe_->judge(*answer, terms, settings_.coordinator.self);
    if (finding != Finding::kNothingYet) {
        finding == Finding::kStranger ? give_up_port(terms.job_id_typed && answer->terms.job_id == terms.job_id)
                                      : end_probe();
    }
    if (finding == Finding::kAnotherHosts) {
        const std::string why = "node " + answer->leader.name + " is already the coordinator, so this node joins it";
        emit(Say{Severity::kInfo, {why}});
        coordinator_ ? to_election(OtherHosts{why}) : dial();
    }
}

void Node::end_probe() {
    if (probe_) {
        emit(HangUp{std::exchange(probe_, std::nullopt)->call});
    }
}

// A job of one node needs its port only for spares and for commands from other hosts. It must not run twice, though.
void Node::give_up_port(bool held_by_own_job) {
    end_probe();
    std::string why = std::exchange(port_taken_, "");
    if (settings_.coordinator.terms.max_nodes > 1 || held_by_own_job) {
        to_agent(SystemFailed{std::move(why)});
        return;
    }
    emit(Say{Severity::kInfo,
             {"the port of " + settings_.coordinator.endpoint_text +
              " is not available; this job runs without it, so no spare can join"}});
    to_election(BecameHost{});
}

void Node::to_agent(AgentEvent event) {
    queue_.emplace_back(std::move(event));
}

void Node::to_coordinator(CoordinatorEvent event) {
    queue_.emplace_back(std::move(event));
}

void Node::to_election(ElectionEvent event) {
    queue_.emplace_back(std::move(event));
}

void Node::emit(NodeEffect effect) {
    effects_.push_back(std::move(effect));
}

}  // namespace ddl::core
