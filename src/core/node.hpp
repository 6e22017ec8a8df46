// One process of the job as a whole: its agent, its part in the election, and the coordinator while that lives here.
//
// Owned by run::Driver, which turns sockets, processes, signals and time into NodeEvents and performs the NodeEffects.
// The simulation (tests/sim) owns many. Pure: step(event, now) -> effects. It routes, and decides nothing else:
//
//   from the coordinator (the link)   to the agent; what concerns the office also to the election
//   from other agents (the port)      to the coordinator here; about votes, or without one, to the election
//   on calls                          to the election, or to the EndpointProbe that made the call
//
// Whoever sees a connection of this node end goes on without it at once. So a connection that this process gives up
// while workers run here is kept open, in silence, until they are gone. The other end waits no longer than a lease.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/agent/agent.hpp"
#include "core/election/election.hpp"
#include "core/election/endpoint_probe.hpp"
#include "core/live/chronicle.hpp"
#include "core/node_events.hpp"
#include "core/rounds/coordinator_events.hpp"
#include "core/rounds/job.hpp"
#include "core/rounds/overview.hpp"

namespace ddl::core {

class Coordinator;

struct NodeSettings {
    AgentSettings agent;
    CoordinatorSettings coordinator;
    std::vector<wire::Contact> endpoints;  // where newcomers look; an elected coordinator tells them where it is
    bool shares_ports = false;             // the endpoints' follow from the job's number: another job may have the same
};

// If the event is a voter's word that `ddlaunch stop` has stopped the job, returns the request. The owner of the node
// obeys it like an order from the coordinator.
[[nodiscard]] std::optional<std::string> stop_request_in(const NodeEvent& event);

class Node {
public:
    Node(const NodeSettings& settings, Instant now);
    Node(Node&&) noexcept;
    ~Node();

    [[nodiscard]] std::vector<NodeEffect> step(const NodeEvent& event, Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const;
    [[nodiscard]] bool coordinates() const {
        return coordinator_ != nullptr;
    }
    [[nodiscard]] std::optional<Overview> overview(Instant now) const;                // if it coordinates
    [[nodiscard]] std::optional<PeerId> member_at(const std::string& address) const;  // likewise
    // Returns the round that the coordinator here has opened, or {0,0} if it has none in progress.
    [[nodiscard]] Generation coordinated_round() const;
    // Returns the stall that the coordinator here knows of, if any.
    [[nodiscard]] std::optional<Stall> stall() const;
    [[nodiscard]] wire::JobAccount account(Instant now) const {  // as this node knows it
        return agent_.account(now);
    }
    [[nodiscard]] const std::string& fault() const {
        return agent_.fault();
    }
    // Whether the job has trainings that have not resumed without this node.
    [[nodiscard]] bool are_parts_needed() const {
        return agent_.are_parts_needed();
    }
    [[nodiscard]] const std::string& job_id() const {
        return settings_.coordinator.terms.job_id;
    }
    [[nodiscard]] std::optional<int> resized_to() const {
        return resized_to_;
    }
    [[nodiscard]] Chronicle& chronicle() {
        return chronicle_;
    }

private:
    struct Link {                             // to a remote coordinator
        std::optional<LinkUp> up;             // while it carries a session
        std::string leader;                   // the incarnation that has welcomed this node last
        bool leader_leaves = false;           // its node was told to stop
        bool handed_over = false;             // and nothing of its last round runs any more
        std::optional<Dial> next;             // while it is kept in silence: what comes after it
        std::optional<Instant> misled_since;  // the endpoint's name has led to another job
    };
    struct Caller {  // at the port
        std::string address;
        bool is_peer = false;  // of the coordinator here
    };
    enum class KnownBy : std::uint8_t { kEndpoint, kNothingYet, kIpv6, kIpv4 };  // how others reach this host

    void on_agent_event(const AgentEvent& event);
    void on_port_arrived(const PortArrived& event);
    void on_port_said(PeerId id, const wire::Message& message);
    void on_port_gone(const PortGone& gone);
    void on_coordinator_said(const wire::Message& message);
    [[nodiscard]] bool may_be_misled(const wire::Refused& refused);
    void on_link_down(const std::string& why, bool ended);
    void on_link_interrupted(const std::string& why);
    void on_probe_answer(const wire::Message& message);
    void on_time();
    void route(const NodeEvent& event);

    void work();
    void perform(AgentEffect&& effect);
    void perform(CoordinatorEffect&& effect);
    void perform(ElectionEffect&& effect);
    void tell_coordinator(wire::Message message);
    void lead(Lead office);
    void follow(const Follow& order);
    void step_down(const StepDown& order);

    [[nodiscard]] bool end_session();  // whether there was one on the link
    void dial(std::optional<wire::Contact> leader = std::nullopt);
    void close_kept_connections();
    void learn_address(const std::string& address);
    void end_probe();
    void give_up_port(bool held_by_own_job = false);

    void to_agent(AgentEvent event);
    void to_coordinator(CoordinatorEvent event);
    void to_election(ElectionEvent event);
    void emit(NodeEffect effect);

    NodeSettings settings_;
    Instant now_;
    Agent agent_;
    std::unique_ptr<Election> election_;
    std::unique_ptr<Coordinator> coordinator_;
    bool greeted_ = false;       // the coordinator here, by the agent here
    bool finished_ = false;      // the agent here
    Instant suspended_until_{};  // a lease from when this process went on after it had been stopped
    std::string stop_request_;   // the `ddlaunch stop` that this node has obeyed, if any
    Chronicle chronicle_;
    std::optional<int> resized_to_;  // also for a later coordinator here
    SnapshotNeeds snapshot_needs_;   // likewise
    Link link_;
    std::map<PeerId, Caller> callers_;
    std::vector<NodeEffect> when_idle_;  // ends the connections of a coordinator that has stepped down
    bool at_an_endpoint_ = false;        // one of several
    KnownBy known_by_ = KnownBy::kEndpoint;
    std::optional<EndpointProbe> probe_;
    std::string port_taken_;  // why this process cannot host, until another agent on this machine has welcomed it
    std::deque<std::variant<AgentEvent, CoordinatorEvent, ElectionEvent>> queue_;
    std::vector<NodeEffect> effects_;
};

}  // namespace ddl::core
