// Defines the messages between an election and the coordinator that it has elected, and those between an election and
// an external election service (etcd). They are plain values without behavior.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "core/rounds/placement.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

// The description of a round that the election service (etcd) stores for later coordinators.
struct RoundRecord {
    Generation generation;
    int restart_count = 0;
    std::vector<FormerPlace> places;  // the round's nodes, indexed by group rank

    friend bool operator==(const RoundRecord&, const RoundRecord&) = default;
};

// ---- events that the election service reports ----------------------------------------------------------------------

struct WonElection {
    Term term = 0;
    std::string address;              // the address at which other agents reach this agent
    std::optional<RoundRecord> last;  // the last round that an earlier coordinator recorded, if any
    Instant until{};
    // Whether the service was unreachable for so long that every lease expired. All nodes are then expected back.
    bool after_outage = false;
    bool leases_over = false;  // whether the leases of the last round have expired, so that no node can still run it

    friend bool operator==(const WonElection&, const WonElection&) = default;
};
struct FollowLeader {
    Term term = 0;
    wire::Contact leader;

    friend bool operator==(const FollowLeader&, const FollowLeader&) = default;
};
struct MayLeadUntil {
    Instant until{};

    friend bool operator==(const MayLeadUntil&, const MayLeadUntil&) = default;
};
struct LeadLost {
    std::string why;
    bool lapsed = false;  // true if the lease merely could not be renewed; no other node is known to lead

    friend bool operator==(const LeadLost&, const LeadLost&) = default;
};
struct RoundWritten {
    Generation generation;
    bool written = false;  // false if the write was refused, because another agent leads or may lead by now

    friend bool operator==(const RoundWritten&, const RoundWritten&) = default;
};

// ---- requests to the election service ------------------------------------------------------------------------------

// Asks the service to store the record of a round. The service answers with RoundWritten.
struct CommitRound {
    RoundRecord record;
};
// Tells the service that this agent no longer has a session with the leader.
struct LeaderGone {
    // The number of nodes in this agent's last round, or 0 if the agent did not see the leader's connection close.
    int members = 0;
};
struct StandDown {
    bool leaving = false;   // true if this node leaves permanently, and is no longer a candidate
    bool job_over = false;  // true if the job has ended, so that the service deletes the record of its last round
};

// ---- between election and coordinator ---------------------------------------------------------------------------

// Nobody listens at this voter's port any more, so its agent process has ended, and its workers with it.
struct VoterEnded {
    std::string incarnation;
};
// Tells the election the term of the coordinator in this process, and whether that coordinator has opened a round.
struct LeadsIn {
    Term term = 0;  // 0 if the coordinator has not been elected
    bool opened = false;

    friend bool operator==(const LeadsIn&, const LeadsIn&) = default;
};
// Tells the election which round the coordinator in this process is running.
struct RoundInProgress {
    Generation generation;  // {0, 0} while the coordinator is gathering nodes for a round

    friend bool operator==(const RoundInProgress&, const RoundInProgress&) = default;
};
// The coordinator in this process has heard of a later election term, and must end.
struct TermLost {
    Term promised = 0;
    std::optional<wire::RoundConfig> round{};  // a round that the coordinator of the later term has opened, if known
};
// The coordinator in this process has handed over its leadership in an orderly way, and has dropped every remote agent.
struct HandedOver {
    // Whether this node goes on serving parts of snapshots, and so has to find the next coordinator.
    bool node_stays = false;
};

}  // namespace ddl::core
