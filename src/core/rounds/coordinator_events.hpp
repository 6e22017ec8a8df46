// Defines the settings of core::Coordinator, the events that it receives and the effects that it returns. All are plain
// values.
#pragma once

#include <string>
#include <vector>

#include "base/ids.hpp"
#include "base/one_of.hpp"
#include "base/time.hpp"
#include "core/election/office_events.hpp"
#include "core/hangs/hang_judge.hpp"
#include "core/rounds/job_sizes.hpp"
#include "core/rounds/restart_policy.hpp"
#include "core/say.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

struct CoordinatorSettings {
    // The job's configuration. Its job_id is always set, either by the user or by the driver.
    wire::JobConfig terms;
    // The value of MASTER_ADDR while this node has rank 0.
    std::string endpoint_host;
    // The endpoint as messages show it, for example "h0:29400".
    std::string endpoint_text;
    // This node's name as messages show it.
    std::string local_name;
    // The command to run on the other nodes. It is printed while no other node has joined.
    std::string line_for_others;
    Duration join_timeout{};
    // How long agents may take to end a round's workers, or to exit when the job is over.
    Duration farewell_timeout{};
    // After an election, this is part of the time that the last round's nodes get to reconnect.
    Duration restart_grace{};
    // The number of nodes that a scheduler has started, or 0 if it is unknown.
    int announced_nodes = 0;
    // The names of the nodes that a scheduler has started. The list is empty if they are unknown.
    std::vector<std::string> node_names{};
    // The address at which other agents reach this agent.
    wire::Contact self;
    // If the job's nodes were inferred from environment variables, this hint names the variables and says how to run on
    // one node alone. Otherwise it is empty.
    std::string inference{};
    // The addresses of this host's network interfaces.
    std::vector<std::string> own_addresses{};
};

struct PeerArrived {
    PeerId peer{};
    // The numeric address of the peer's end of the connection. It is empty for the local agent.
    std::string address;
    // If not empty, other nodes reach this host at this address, which replaces the endpoint's host.
    std::string reached_at{};
};
struct PeerSaid {
    PeerId peer{};
    wire::Message message;
};
// A peer has disconnected. This event is also sent for PeerId::kLocal, when the local agent finishes.
struct PeerGone {
    PeerId peer{};
    std::string why;
};
// The user has run `ddlaunch resize`. From now on rounds have at most `nodes` nodes, a number within --nnodes=MIN:MAX.
struct Resized {
    int nodes = 0;
};
// The user has run `ddlaunch restart`, or a worker has asked for a restart (wire/free_restart.hpp).
struct RestartRequested {
    std::string why;
    // If a worker has asked, this is the generation of its round, which ends without a snapshot.
    std::optional<std::uint64_t> by_worker_of{};
};
// The result of examining the job for a hang. An examination follows either an ExamineJob effect, or a report from the
// node that watches for hangs (the witness) that its workers have stopped working.
struct JobExamined {
    std::uint64_t generation = 0;
    bool was_inspected = false;
    HangVerdict verdict{};
};
struct TimePassed {};
struct CoordinatorEvent : OneOf<PeerArrived, PeerSaid, PeerGone, MayLeadUntil, RoundWritten, VoterEnded, Resized,
                                RestartRequested, SnapshotNeeds, JobExamined, TimePassed> {
    using OneOf::OneOf;
};

struct SendTo {
    PeerId peer{};
    wire::Message message;
};
struct DropPeer {
    PeerId peer{};
};
// The job is over, and every remote agent has left or has timed out. The coordinator's process may now exit.
struct CoordinationEnded {};
// Asks every node to report whether its ranks are doing any work.
struct ExamineJob {
    // If true, the nodes first find out what their ranks are waiting for.
    bool inspects = false;
};
struct CoordinatorEffect
    : OneOf<SendTo, DropPeer, Say, ExamineJob, CoordinationEnded, CommitRound, TermLost, HandedOver> {
    using OneOf::OneOf;
};

}  // namespace ddl::core
