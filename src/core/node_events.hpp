// What core::Node is told and what it does, as values: those of its parts that concern the outside, and its
// connections.
//
// A node has a port, at which other agents reach it; a link to a remote coordinator; and calls
// (core/election/calls.hpp).
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/one_of.hpp"
#include "core/agent/agent_events.hpp"
#include "core/election/calls.hpp"
#include "core/election/office_events.hpp"
#include "core/rounds/coordinator_events.hpp"

namespace ddl::core {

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
struct LinkInterrupted {  // its connection has failed; the session is resumed on another, if there can be one
    std::string why;
};
struct NodeTime {};
struct NodeEvent
    : OneOf<AgentEvent, OwnsEndpoint, PortOpened, EndpointElsewhere, PortTaken, PortArrived, PortSaid, PortGone, LinkUp,
            LinkSaid, LinkDown, LinkInterrupted, CallUp, CallSaid, CallDown, WonElection, FollowLeader, MayLeadUntil,
            LeadLost, RoundWritten, Resized, RestartRequested, SnapshotNeeds, JobExamined, NodeTime> {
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
struct MayLeave {};  // no other agent needs this process any more
struct NodeEffect : OneOf<PrepareStore, CheckHardware, CloseStore, StartWorkers, BreakRound, TakeTraces, OrderSteps,
                          SignalWorkers, PauseWorkers, LookAtWorker, LookForSaves, LookAtStore, WriteSnapshots,
                          SweepFamilies, Say, Report, Finish, ToPort, DropAtPort, ToLink, Dial, StopDialling, Call,
                          HangUp, SayTo, CommitRound, StandDown, LeaderGone, ExamineJob, MayLeave> {
    using OneOf::OneOf;
    NodeEffect() = default;
    NodeEffect(const NodeEffect&);
    NodeEffect(NodeEffect&&) noexcept;
    NodeEffect& operator=(const NodeEffect&);
    NodeEffect& operator=(NodeEffect&&) noexcept;
    ~NodeEffect();
};

}  // namespace ddl::core
