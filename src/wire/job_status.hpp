// A running job as a plain value: its nodes, their ranks, its rounds and what has happened to it.
//
// Made on request by core/live; shown by `ddlaunch status`, the metrics and the status page. Every text in it may be
// a user's: whoever shows it escapes it. Times of day are milliseconds since 1970.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"
#include "wire/job_event.hpp"
#include "wire/rank_status.hpp"

namespace ddl::wire {

struct NodeStatus {
    std::string name{};
    std::string address{};
    NodeState state{};
    bool answered = true;  // false: nothing is known of its ranks
    bool coordinator = false;
    int group_rank = -1;  // -1: it has no part in the round
    int base_rank = -1;
    int workers = 0;
    int pid = 0;  // of its agent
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
    int round = 0;  // counted 1, 2, 3
};

// No rank has reported a step for far longer than usual.
struct Standstill {
    Duration lasted{};
    Duration longest_pause{};  // before it
    std::vector<int> ranks{};  // that the others wait for, ascending; empty: not known
    bool have_exited = false;  // false: those ranks are stuck, unless they are working
    bool are_working = false;  // as in an evaluation or a save
};

struct SnapshotStatus {
    std::int64_t step = 0;
    Duration age{};
    std::optional<std::int64_t> disk_step{};  // of the newest snapshot that all nodes have written
    std::optional<Duration> write_time{};     // that the slowest node needs for its share
};

// What a fault would lose now: this round's work since the newest complete snapshot, or all its work without one.
struct WorkAtRisk {
    std::int64_t steps = 0;
    Duration time{};
    // The time since the last successful write began, or else since the training did. An agent of 0.4.0 sends none.
    std::optional<Duration> disk_age{};
};

struct JobStatus {
    std::string job_id{};
    std::string endpoint{};  // empty: a job of one node
    std::string program{};
    JobState state{};
    std::string waiting{};  // for what, unless it runs
    std::string store{};    // "h0:31368"
    std::uint64_t generation = 0;
    int world_size = 0;
    int restart_count = 0;
    int max_restarts = 0;
    int min_nodes = 1;
    int max_nodes = 1;
    std::optional<int> resized_to{};
    std::int64_t began_ms = 0;
    std::int64_t time_ms = 0;
    std::vector<NodeStatus> nodes{};           // by group rank, then the others
    std::vector<RoundStatus> rounds{};         // the oldest first; the last 200
    std::vector<JobEvent> history{};           // likewise
    std::optional<JobAccount> account{};       // unset: the job runs 0.1.0
    std::optional<Duration> restart_window{};  // of --max-restarts=N/SPAN
    int restarts_in_window = 0;
    Diagnosis diagnosis{};
    std::optional<Standstill> standstill{};
    std::optional<SnapshotStatus> snapshot{};  // the newest
    std::string slurm_step{};                  // of the agent that answers: "8.0", "8.batch"; empty: not under Slurm
    std::optional<Duration> time_left{};       // until the scheduler's time limit; unset: none is known
    std::optional<WorkAtRisk> at_risk{};       // unset: no training with snapshots is running
};

// How code in an agent's loop asks: run::Driver::status_source(). `done` is called once, from the loop and never from
// within the call, after 3 s at the latest; not at all if the loop ends first. It costs each node one message.
using StatusSource = std::function<void(std::function<void(const JobStatus&)> done)>;

// "no step for 25 s (the longest earlier pause was 1 s): rank 3 is stuck"
[[nodiscard]] std::string standstill_text(const Standstill& standstill);

// One line of JSON whose keys are the members' names; durations are seconds, with "_s" behind the name.
[[nodiscard]] std::string status_json(const JobStatus& status);
[[nodiscard]] std::string account_json(const JobAccount& account);
// As files have it: without its time and generation, and without the members that it does not have.
[[nodiscard]] std::string event_json(const JobEvent& event);

}  // namespace ddl::wire
