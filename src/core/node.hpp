// One process of the job as a whole: its agent, its vote, and the coordinator while that lives here.
//
// Owned by run::Driver, which turns sockets, processes, signals and time into NodeEvents and performs the NodeEffects.
// The simulation (tests/sim) owns many. Pure: step(event, now) -> effects. Inside, agent and coordinator talk by the
// same messages as over a socket; this class only passes them on, and decides who hears what:
//
//   at the port     Seek, VoteRequest, Redirect -> takeover; the rest -> the coordinator, or takeover while it is not
//   here on the link     Welcome, Lease, Assignment, Propose -> takeover, agent; Redirect -> takeover; Retire -> both
//   calls           takeover; of an endpoint that may be somebody else's: here
//
// Whoever sees a connection of this node end goes on without it, and without waiting. So a connection that this process
// ends while workers of the round run here stands, in silence, until they and their families are gone; whoever is at
// its other end does not wait longer than for any silent node.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "base/one_of.hpp"
#include "core/agent/agent.hpp"
#include "core/election/takeover.hpp"
#include "core/rounds/coordinator.hpp"

namespace ddl::core {

struct NodeSettings {
    AgentSettings agent;
    CoordinatorSettings coordinator;
    TakeoverSettings takeover;
    bool shares_ports = false;  // the endpoints' follow from the job's number: another job may have the same
};

// ---- events -----------------------------------------------------------------------------------------------------

struct OwnsEndpoint {   // so this process coordinates, unless it is told otherwise
    bool named = true;  // the others reach it by the endpoint as it was typed here; else where they have come to
};
struct PortOpened {  // where other agents reach this process; before OwnsEndpoint
    std::uint16_t port = 0;
    bool candidate = false;  // it owns one of several endpoints
    std::string host{};      // of that endpoint; empty: as it was set
};
// It hosts since it was told to, though the endpoint's name does not lead here, as far as addresses tell: they are
// mapped, or several nodes were told the same. After OwnsEndpoint.
struct EndpointElsewhere {
    wire::Contact endpoint;
};
// It cannot host: somebody on this machine listens at the endpoint's port, perhaps another agent of this job.
struct PortTaken {
    std::string why;  // the job's end, if it is somebody else
    wire::Contact holder;
};
struct PortArrived {  // a connection at this process's own port
    PeerId peer{};
    std::string address;
    std::string own_address{};  // this end of it
};
struct PortSaid {
    PeerId peer{};
    wire::Message message;
};
struct PortGone {
    PeerId peer{};
    std::string why;
};
struct LinkUp {  // the connection to the coordinator
    std::string own_address;
    std::string host{};  // that was dialled, and its port
    std::uint16_t port = 0;
};
struct LinkSaid {
    wire::Message message;
};
struct LinkDown {
    std::string why;
};
struct CallRefused {  // that host has answered that nobody listens at the voter's port
    std::string incarnation;
};
struct NodeTime {};
// An election elsewhere (etcd) decides who coordinates.
struct OutsideElected {
    Term term = 0;
    std::string address;  // under which the others find this process
    std::optional<RoundRecord> last;
    Instant until{};
    bool after_outage = false;  // of the election: all nodes of the last round may be alive, whoever led it included
    bool leases_over = false;   // of the last round
};
struct OutsideFollow {
    Term term = 0;
    wire::Contact leader;
};
struct OutsideUntil {
    Instant until{};
};
struct OutsideLost {
    std::string why;
};
struct NodeEvent : OneOf<AgentEvent, OwnsEndpoint, PortOpened, EndpointElsewhere, PortTaken, PortArrived, PortSaid,
                         PortGone, LinkUp, LinkSaid, LinkDown, CallUp, CallSaid, CallDown, CallRefused, OutsideElected,
                         OutsideFollow, OutsideUntil, OutsideLost, RoundAgreed, NodeTime> {
    using OneOf::OneOf;
    NodeEvent() = default;
    NodeEvent(const NodeEvent&);
    NodeEvent(NodeEvent&&) noexcept;
    NodeEvent& operator=(const NodeEvent&);
    NodeEvent& operator=(NodeEvent&&) noexcept;
    ~NodeEvent();
};

// ---- effects: those of its parts that go out of the process, and these ---------------------------------------------

struct ToPort {
    PeerId peer{};
    wire::Message message;
};
struct DropAtPort {  // after what is queued has been sent
    PeerId peer{};
};
struct ToLink {
    wire::Message message;
};
struct Dial {                             // end the link, if there is one, and dial until it is up
    std::optional<wire::Contact> leader;  // none: the endpoints
};
struct StopDialling {};
struct Resign {            // with an election elsewhere
    bool leaving = false;  // for good
};
struct CoordinatorEnded {  // its connection ended; with an election elsewhere
    int members = 0;       // of the last round
};
struct MayLeave {};  // no other agent needs this process any more
struct NodeEffect : OneOf<PrepareStore, CloseStore, StartWorkers, BreakRound, TakeTraces, OrderSteps, SignalWorkers,
                          LookAtWorker, LookAtStore, SweepFamilies, Say, Report, Finish, ToPort, DropAtPort, ToLink,
                          Dial, StopDialling, Call, HangUp, SayTo, AgreeOnRound, Resign, CoordinatorEnded, MayLeave> {
    using OneOf::OneOf;
    NodeEffect() = default;
    NodeEffect(const NodeEffect&);
    NodeEffect(NodeEffect&&) noexcept;
    NodeEffect& operator=(const NodeEffect&);
    NodeEffect& operator=(NodeEffect&&) noexcept;
    ~NodeEffect();
};

class Node {
public:
    Node(NodeSettings settings, Instant now);

    [[nodiscard]] std::vector<NodeEffect> step(const NodeEvent& event, Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const;

    [[nodiscard]] bool coordinates() const {
        return coordinator_.has_value();
    }

private:
    using Inner = std::variant<AgentEvent, CoordinatorEvent, TakeoverEvent>;

    void on(const AgentEvent& event);
    void on(const OwnsEndpoint& event);
    void on(const PortOpened& event);
    void on(const EndpointElsewhere& event);
    void on(const PortTaken& event);
    void on(const PortArrived& event);
    void on(const PortSaid& event);
    void on(const PortGone& event);
    void on(const LinkUp& event);
    void on(const LinkSaid& event);
    void on(const LinkDown& event);
    void on(const CallUp& event);
    void on(const CallSaid& event);
    void on(const CallDown& event);
    void on(const CallRefused& event);
    void on(const OutsideElected& event);
    void on(const OutsideFollow& event);
    void on(const OutsideUntil& event);
    void on(const OutsideLost& event);
    void on(const RoundAgreed& event);
    void on(const NodeTime& event);

    void put(Inner event);
    void work();
    void from_coordinator(const wire::Message& message);
    void leave();
    void dial(std::optional<wire::Contact> leader);
    void dial_when_idle(std::optional<wire::Contact> leader);
    void end_kept_connections();
    void coordinate(CoordinatorSettings settings);
    void stop_coordinating(const std::string& why, bool replaced = false);
    [[nodiscard]] bool of_another_job(const wire::Refused& refused) const;
    void lose_link(const std::string& why, bool ended, bool replaced = false);
    void judge_endpoint(const wire::Message& answer);
    void join_instead(const wire::Contact& host);
    void fail_for_port();
    void forget_endpoint();
    void learn_address(const std::string& address);

    // What goes to another part of this process; what goes out is passed on.
    void perform(const ToCoordinator& effect);
    void perform(const DropSession& effect);
    void perform(const Finish& effect);
    void perform(const SendTo& effect);
    void perform(const DropPeer& effect);
    void perform(const CoordinationEnded& effect);
    void perform(const TermLost& effect);
    void perform(const HandedOver& effect);
    void perform(const Reply& effect);
    void perform(const ToLeader& effect);
    void perform(const Lead& effect);
    void perform(const Follow& effect);
    void perform(const LookElsewhere& effect);
    void perform(const StepDown& effect);
    void perform(const Abandon& effect);
    template <class Outward>
    void perform(const Outward& effect);

    NodeSettings settings_;
    Instant now_{};
    Agent agent_;
    Takeover takeover_;
    std::optional<Coordinator> coordinator_;
    std::deque<Inner> queue_;
    std::map<PeerId, std::string> callers_;  // at the port, with their addresses
    std::set<PeerId> peers_;                 // those that the coordinator knows of
    std::set<std::string> refused_;          // calls where nobody listens, since the coordinator was lost
    bool linked_ = false;
    LinkUp link_;                     // the last one
    std::string link_leader_;         // incarnation of the coordinator that the link leads to, or has led to
    std::optional<Dial> after_link_;  // the link is kept until this node's workers are gone; what comes then
    std::set<PeerId> after_office_;   // agents that followed the coordinator here: their connections are kept likewise
    std::string office_lost_;         // why
    bool greeted_ = false;            // the coordinator here, by the agent here
    LeadsIn leads_;                   // what takeover was told of the coordinator here
    bool followed_ = false;           // another coordinator, so the job runs
    bool gave_way_ = false;           // to that one, as the endpoint's owner, and has opened no round since
    bool owner_ = false;              // of the endpoint
    bool leader_leaves_ = false;      // the coordinator's node was told to stop
    Instant absent_until_{};          // a lease from when this process went on after it had been stopped
    bool leaving_ = false;            // this node was told to stop, or a worker says that it is unfit
    bool finished_ = false;           // the agent here
    std::optional<Instant> resume_at_;  // an owner that follows nobody any more coordinates again
    std::string doubted_;               // the endpoint that may be somebody else's, while that is not known
    std::string port_taken_;            // why this process cannot host, until another agent here has welcomed it
    std::optional<Instant> holder_answers_until_;
    bool named_ = true;     // the others know this host by the endpoint as it was typed here
    bool reached_ = false;  // else: by the address that is set now
    PortOpened port_;
    int members_ = 0;  // of the last round
    // With an election elsewhere:
    std::optional<wire::Contact> former_;     // who led before
    bool former_retired_ = false;             // by its own word
    Term welcomed_in_ = 0;                    // the term, over the present link
    std::map<PeerId, wire::Hello> greeters_;  // at the port, while this process does not coordinate
    std::vector<NodeEffect> effects_;
};

}  // namespace ddl::core
