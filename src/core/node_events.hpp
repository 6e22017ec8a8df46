// Defines the events that core::Node receives and the effects that it returns, as plain values. They are the events and
// effects of its parts (agent, coordinator and election) that involve the outside world, and those of its connections.
//
// A node has three kinds of connection. Other agents connect to its *port*. Its *link* leads to a coordinator on
// another node. Its *calls* are the connections that it opens for an election (core/election/calls.hpp).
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

// This process listens at the job's endpoint, so it coordinates the job unless it learns of another coordinator.
struct OwnsEndpoint {
    // If true, other nodes can reach this process by the endpoint's host as it was given on this node. If false, the
    // address at which their connections arrive is used instead.
    bool named = true;
};
// This process has opened the port at which other agents reach it. This event comes before OwnsEndpoint.
struct PortOpened {
    std::uint16_t port = 0;
    // Whether this process owns one of several endpoints, and so is a candidate for coordinator.
    bool candidate = false;
    // The host of the endpoint that this process owns. If empty, the configured host is used.
    std::string host{};
};
// This process listens at the endpoint because it was told to, although the endpoint's name does not resolve to one of
// this host's addresses. Either the addresses are translated, or several nodes were told to host the endpoint. This
// event comes after OwnsEndpoint.
struct EndpointElsewhere {
    wire::Contact endpoint;
};
// This process cannot host the endpoint, because another process on this machine listens at its port. That process may
// be another agent of this job.
struct PortTaken {
    std::string why;  // The error with which the job ends if that process is not an agent of this job.
    wire::Contact holder;
};
// A peer has connected to this process's port.
struct PortArrived {
    PeerId peer{};
    std::string address;
    std::string own_address{};  // The local address of the connection.
};
struct PortSaid {
    PeerId peer{};
    wire::Message message;
};
struct PortGone {
    PeerId peer{};
    std::string why;
};
// The connection to the coordinator has been established.
struct LinkUp {
    std::string own_address;
    std::string host{};  // `host` and `port` are the address that was dialled.
    std::uint16_t port = 0;
};
struct LinkSaid {
    wire::Message message;
};
struct LinkDown {
    std::string why;
};
// The connection to the coordinator has failed. The session resumes on a new connection, if one can be made.
struct LinkInterrupted {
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
// Close the peer's connection to this node's port, once the queued messages have been sent.
struct DropAtPort {
    PeerId peer{};
};
struct ToLink {
    wire::Message message;
};
// Close the current connection to the coordinator, if any, and keep dialling until a new one is established.
struct Dial {
    // The coordinator to dial. If it is unset, the job's endpoints are dialled.
    std::optional<wire::Contact> leader;
};
struct StopDialling {};
struct MayLeave {};  // No other agent needs this process any more, so it may exit.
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
