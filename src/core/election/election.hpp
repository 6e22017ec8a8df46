// Election is the interface between a node and the mechanism that decides which node is the job's coordinator.
//
// Every node has one Election. The node passes it what the coordinator and other agents say. The main answers are:
//
// - Lead: this node is elected. The node creates a Coordinator and gives it mandate(), which says until when the
//   coordinator may act, and obtains agreement on its rounds (core/election/mandate.hpp).
// - Follow: another node is the coordinator, and this node must connect to it.
// - StepDown: this node has lost the leadership, and must end its Coordinator.
//
// VoterElection lets the job's own nodes vote. ServiceElection leaves the decision to a service, which is etcd.
// An Election does no I/O: step() takes an event and the current time, and returns the effects to perform.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/one_of.hpp"
#include "core/election/calls.hpp"
#include "core/election/office_events.hpp"
#include "core/election/predecessor.hpp"
#include "core/say.hpp"

namespace ddl::core {

class Mandate;

// ---- events (ElectionEvent also includes wire::Welcome and the events of calls.hpp and office_events.hpp) ----------

struct BecameHost {};  // this process now listens at the job's first rendezvous endpoint
// It has turned out that another process, not this one, hosts the job's first rendezvous endpoint.
struct OtherHosts {
    std::string why;
};
// The coordinator has sent this node a message, such as Lease, Propose, Assignment, VoteRequest or Retire.
struct LeaderSaid {
    wire::Message message;
};
struct LeaderLost {
    // True if the connection to the coordinator was closed, false if the coordinator only went silent.
    bool ended = false;
};
// The connection to the coordinator has failed, but the session with it may still be resumed.
struct LeaderUnreachable {};
// Another agent has sent a message to this node's port. Seek, VoteRequest and Redirect always come to the election;
// other messages do so only while this node runs no coordinator.
struct CallerSaid {
    PeerId caller{};
    wire::Message message;
};
struct CallerGone {
    PeerId caller{};
};
struct LeavingJob {};  // this node was told to stop; it still votes, but is no longer a candidate
struct ElectionTime {};
struct ElectionEvent : OneOf<BecameHost, OtherHosts, wire::Welcome, LeaderSaid, LeaderLost, LeaderUnreachable,
                             CallerSaid, CallerGone, CallUp, CallSaid, CallDown, LeadsIn, RoundInProgress, TermLost,
                             HandedOver, WonElection, FollowLeader, LeadLost, LeavingJob, ElectionTime> {
    using OneOf::OneOf;
    ElectionEvent() = default;
    ElectionEvent(const ElectionEvent&);
    ElectionEvent(ElectionEvent&&) noexcept;
    ElectionEvent& operator=(const ElectionEvent&);
    ElectionEvent& operator=(ElectionEvent&&) noexcept;
    ~ElectionEvent();
};

// ---- effects ----------------------------------------------------------------------------------------------------

struct Lead {
    Term term = 0;
    Predecessor predecessor{};
    // The address under which the other nodes know this node. If empty, the node uses the address that it knows itself.
    std::string own_address{};
    std::map<PeerId, wire::Hello> waiting{};  // the agents that have already sent their Hello to this node's port
};
struct Follow {
    wire::Contact leader;
    // If this node took part in the round with this generation, the leader's next round waits for this node.
    Generation awaits{};
    // Whether to send a new Hello even if this node is already connected to the leader. That is needed when the first
    // Hello arrived before the leader was elected.
    bool greet_again = true;
};
struct StepDown {
    std::string why;
    bool replaced = false;  // true if another host simply takes this coordinator's place, and nothing is lost
    // If set, this redirect to the new coordinator is sent at once to the agents that are connected to this node.
    std::optional<wire::Redirect> successor{};
    bool say_why = false;  // whether those agents are told `why` before their connections are closed
};
// The coordinator to which this node was redirected does not answer, so the node must resume its search.
struct LookElsewhere {};
// Tells the node to end its session with the coordinator.
struct Abandon {
    std::string why;
};
struct Reply {
    PeerId caller{};
    wire::Message message;
};
struct ToLeader {
    wire::Message message;
};
struct ElectionEffect : OneOf<LookElsewhere, Lead, Follow, StepDown, Abandon, Reply, ToLeader, Call, HangUp, SayTo,
                              VoterEnded, MayLeadUntil, LeaderGone, StandDown, Say> {
    using OneOf::OneOf;
    ElectionEffect() = default;
    ElectionEffect(const ElectionEffect&);
    ElectionEffect(ElectionEffect&&) noexcept;
    ElectionEffect& operator=(const ElectionEffect&);
    ElectionEffect& operator=(ElectionEffect&&) noexcept;
    ~ElectionEffect();
};

class Election {
public:
    virtual ~Election() = default;

    [[nodiscard]] virtual std::vector<ElectionEffect> step(const ElectionEvent& event, Instant now) = 0;
    [[nodiscard]] virtual std::optional<Instant> next_deadline() const = 0;
    [[nodiscard]] virtual std::unique_ptr<Mandate> mandate(const Lead& lead) const = 0;
    // Fills in the fields of `hello` that say which rounds and election terms this node knows of.
    virtual void describe(wire::Hello& hello) const = 0;
    // Tells the election the address at which other agents reach this process. The address may change at run time.
    virtual void reached_at(const wire::Contact& self) = 0;
};

}  // namespace ddl::core
