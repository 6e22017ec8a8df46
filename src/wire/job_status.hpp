// A running job as a plain value: its nodes, their ranks, its rounds and what has happened to it.
//
// core/live builds this value on request, and `ddlaunch status`, the metrics and the status page show it. Any text in
// it may come from a user, so code that displays a text must escape it. Points in time are milliseconds since 1970.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"
#include "wire/finding.hpp"
#include "wire/job_event.hpp"
#include "wire/rank_status.hpp"

namespace ddl::wire {

struct NodeStatus {
    std::string name{};
    std::string address{};
    NodeState state{};
    bool answered = true;  // Whether the node has answered. If not, nothing is known about its ranks.
    bool coordinator = false;
    int group_rank = -1;  // The node's index in the round, or -1 if it takes no part in the round.
    int base_rank = -1;
    int workers = 0;
    int pid = 0;  // The process id of the node's agent.
    std::string logs{};
    std::vector<RankStatus> ranks{};

    [[nodiscard]] bool is_gone() const {
        return state == NodeState::kLost || state == NodeState::kLeft;
    }
};

struct RoundStatus {
    std::uint64_t generation = 0;
    int restart_count = 0;
    int nodes = 0;
    int world_size = 0;
    std::int64_t began_ms = 0;
    std::optional<std::int64_t> ended_ms{};
    RoundOutcome outcome{};
    std::string why{};
    int round = 0;  // The number of the round, counted from 1.
};

// Describes a pause in which no rank has reported a step for far longer than usual.
struct Standstill {
    Duration lasted{};
    Duration longest_pause{};  // The longest pause between steps before this one.
    std::vector<int> ranks{};  // The ranks that the others wait for, in ascending order. Empty if unknown.
    bool have_exited = false;  // Whether `ranks` have exited. If neither flag is set, they are stuck.
    bool are_working = false;  // Whether `ranks` are busy with other work, such as an evaluation or a save.
};

struct SnapshotStatus {
    std::int64_t step = 0;
    Duration age{};
    std::optional<std::int64_t> disk_step{};  // The step of the newest snapshot that all nodes have on disk.
    std::optional<Duration> write_time{};     // The time that the slowest node needs to write its share.
};

// What a fault would lose now: this round's work since the newest complete snapshot, or all its work without one.
struct WorkAtRisk {
    std::int64_t steps = 0;
    Duration time{};
    // The time since the last successful write to disk began or, if there was none, since the training began.
    std::optional<Duration> disk_age{};
};

struct JobStatus {
    std::string job_id{};
    std::string endpoint{};  // The rendezvous endpoint. It is empty for a job on a single node.
    std::string program{};
    JobState state{};
    std::string waiting{};  // What the job is waiting for, if it is not running.
    std::string store{};    // The address of the round's store, such as "h0:31368".
    std::uint64_t generation = 0;
    int world_size = 0;
    int restart_count = 0;
    int max_restarts = 0;
    int min_nodes = 1;
    int max_nodes = 1;
    std::optional<int> resized_to{};
    std::int64_t began_ms = 0;
    std::int64_t time_ms = 0;
    std::vector<NodeStatus> nodes{};           // The round's nodes by group rank, followed by the other nodes.
    std::vector<RoundStatus> rounds{};         // The last 200 rounds, oldest first.
    std::vector<JobEvent> history{};           // The last 200 events, oldest first.
    std::optional<JobAccount> account{};       // Unset if the node that answers has no coordinator.
    std::optional<Duration> restart_window{};  // The SPAN of --max-restarts=N/SPAN, if one was given.
    int restarts_in_window = 0;
    Diagnosis diagnosis{};
    std::optional<Standstill> standstill{};
    std::optional<SnapshotStatus> snapshot{};  // The job's newest snapshot.
    // The Slurm step of the agent that answers, such as "8.0" or "8.batch". It is empty if the job is not under Slurm.
    std::string slurm_step{};
    std::optional<Duration> time_left{};  // The time until the scheduler's time limit, if that is known.
    std::optional<WorkAtRisk> at_risk{};  // Unset unless a training with snapshots is running.
    std::vector<Finding> findings{};
};

// The function by which code in an agent's event loop asks for the job's status. run::Driver::status_source() returns
// one. `done` is called once from the loop within 3 s, and never before the function has returned. It is not called if
// the loop ends first. Each request costs every node one message.
using StatusSource = std::function<void(std::function<void(const JobStatus&)> done)>;

// Returns a text such as "no step for 25 s (the longest earlier pause was 1 s): rank 3 is stuck".
[[nodiscard]] std::string standstill_text(const Standstill& standstill);

// Returns one line of JSON whose keys are the members' names. Durations are in seconds, and their keys end in "_s".
[[nodiscard]] std::string status_json(const JobStatus& status);
[[nodiscard]] std::string account_json(const JobAccount& account);
[[nodiscard]] std::string findings_json(const std::vector<Finding>& findings);
// Returns an event as JSON for --events and the result file. It leaves out the time, the generation and unset members.
[[nodiscard]] std::string event_json(const JobEvent& event);

}  // namespace ddl::wire
