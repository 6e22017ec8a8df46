// What core::Coordinator is told and what it does, as values.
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
    wire::JobConfig terms;        // job_id is set: typed, or made by the driver
    std::string endpoint_host;    // MASTER_ADDR while this node is rank 0
    std::string endpoint_text;    // "h0:29400", for messages
    std::string local_name;       // this node, for messages
    std::string line_for_others;  // what to type on the other nodes, said while none has come
    Duration join_timeout{};
    Duration farewell_timeout{};            // how long agents may take to end a round's workers, or to leave at the end
    Duration restart_grace{};               // part of how long survivors may take to come after an election
    int announced_nodes = 0;                // how many a scheduler has started; 0: not known
    std::vector<std::string> node_names{};  // their names; empty: not known
    wire::Contact self;                     // this agent, as other agents reach it
    bool is_authenticated = false;          // agents prove a token, or MUNGE their user: their own word is not asked
    std::string inference{};                // see plan::RendezvousPlan
    std::vector<std::string> own_addresses{};  // of this host's interfaces
};

struct PeerArrived {
    PeerId peer{};
    std::string address;       // its end of the connection, numeric; empty for the local agent
    std::string reached_at{};  // how others know this host, if not by the endpoint
};
struct PeerSaid {
    PeerId peer{};
    wire::Message message;
};
struct PeerGone {  // also of PeerId::kLocal, when the local agent finishes
    PeerId peer{};
    std::string why;
};
struct Resized {  // by `ddlaunch resize`: rounds have so many nodes at most, between MIN and MAX
    int nodes = 0;
};
struct RestartRequested {  // by `ddlaunch restart`
    std::string why;
};
struct JobExamined {  // answers ExamineJob, or a witness's word that the work has stopped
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
// The job is over and every remote agent has left or was given up: the process may end.
struct CoordinationEnded {};
struct ExamineJob {         // Every node is to report whether its ranks work.
    bool inspects = false;  // The nodes first find out what their ranks wait for.
};
struct CoordinatorEffect
    : OneOf<SendTo, DropPeer, Say, ExamineJob, CoordinationEnded, CommitRound, TermLost, HandedOver> {
    using OneOf::OneOf;
};

}  // namespace ddl::core
