// Accounts for how a job has spent its time, and for the nodes on which its failures began.
//
// core::Ledger keeps the account. The job's final summary, the status, the result file, the metrics, the status page
// and the timeline all show this same value. Node names come from users, so code that displays them must escape them.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"

namespace ddl::wire {

// The account lists at most this many nodes, because it is sent to every node in every round.
inline constexpr std::size_t kMaxAccountNodes = 32;

struct NodeFailures {
    std::string name{};
    int failures = 0;  // The number of failures that began on this node.
    // How many of the job's latest failures in a row began on this node. It is 0 if the program is known to be at
    // fault.
    int in_a_row = 0;
    bool excluded = false;  // Whether the node is excluded from further rounds.

    friend bool operator==(const NodeFailures&, const NodeFailures&) = default;
};

struct JobAccount {
    int rounds = 0;    // The number of rounds so far, which is also the latest round's number in messages.
    int failures = 0;  // rounds that failed, whether or not they used a restart
    Duration total{};  // The sum of the six durations from `training` to `repeating`.
    Duration training{};
    // The time from each failure until its round was told to stop. It includes hangs and unusually long pauses.
    Duration detecting{};
    // The time from the order to stop a round until all its workers had ended.
    Duration stopping{};
    // The time spent waiting for nodes, for a coordinator, or for --restart-backoff.
    Duration waiting{};
    // The time from the start of a round until all ranks had connected to its store, or until the first step began.
    Duration starting{};
    // The time spent on steps that had to be repeated after a restart.
    Duration repeating{};
    std::optional<std::int64_t> repeated_steps{};  // Unset if the program does not report its steps.
    std::vector<NodeFailures> nodes{};             // The node with the most failures comes first.
    // The number of rounds in a row that have failed with the same error and made no progress.
    int same_error_rounds = 0;
    // Set if this rank has failed in the same way after moving to another node, which points to a bug in the program.
    std::optional<int> program_fault_rank{};
    Duration standstill{};  // the part of `detecting` in which steps had paused for far longer than usual
    // Whether the program reports its steps. If it does not, `training` may include pauses that nobody could notice.
    bool steps_reported = true;
    // Set, and equal to `training`, if that time may equally have been a hang that is still going on. Outputs then show
    // the time as unknown instead of as training.
    std::optional<Duration> unknown{};

    friend bool operator==(const JobAccount&, const JobAccount&) = default;
};

struct LostTime {
    std::string_view key;
    std::string_view label;  // The wording in reports that people read.
    Duration JobAccount::*time;
};

inline constexpr std::array<LostTime, 5> kLostTimes = {
    {{"detecting", "detecting failures", &JobAccount::detecting},
     {"stopping", "stopping workers", &JobAccount::stopping},
     {"waiting", "waiting for nodes or a restart", &JobAccount::waiting},
     {"starting", "starting workers", &JobAccount::starting},
     {"repeating", "repeating steps", &JobAccount::repeating}}};

}  // namespace ddl::wire
