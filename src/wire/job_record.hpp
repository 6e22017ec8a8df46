// Holds a job's history of time and failures. It is sent to the agents in agent messages, so that a new coordinator can
// take it over.
//
// core::Ledger writes the record. core/rounds/failure_streak.hpp decides what consecutive failures have in common.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "wire/job_account.hpp"

namespace ddl::wire {

// Describes the first cause of the latest failure, and what that failure has in common with the ones before it.
struct FailureStreak {
    std::string node{};  // The node on which the failure began, or empty if no node is to blame.
    int rank = -1;
    std::string signature{};   // A digest of the failure's kind, exit code and error text without its numbers.
    std::string error_line{};  // A digest of the exact error text.
    Duration round_age{};
    std::optional<std::int64_t> step{};
    int on_this_node = 0;         // The number of failures in a row that count against `node`.
    int same_error = 0;           // The number of rounds in a row that had this error and made no progress.
    std::string followed_from{};  // The node on which the same rank failed in the same way before, if any.

    friend bool operator==(const FailureStreak&, const FailureStreak&) = default;
};

// Each member is twice the limit with which --hang-timeout=auto has last ended a round in that case, or else zero.
struct DoubledLimits {
    Duration deadlock{};
    Duration idle{};
    Duration doubt{};  // The round was before its first steps, or a rank worked while the reported steps paused.

    friend bool operator==(const DoubledLimits&, const DoubledLimits&) = default;
};

struct JobRecord {
    JobAccount account{};
    FailureStreak streak{};
    // The number of the latest round that has failed.
    int failed_round = 0;
    // The step that an earlier round reached. It is kept until a later round reports the step from which it resumes.
    std::optional<std::int64_t> reached_step{};
    // The mean duration of a step in the round that reached `reached_step`.
    Duration step_time{};
    // The time of rounds whose workers were never seen to finish starting. It counts as training time until some round
    // has a measured start, and is then moved to the starting time.
    Duration unstarted{};
    DoubledLimits hang_limits{};

    friend bool operator==(const JobRecord&, const JobRecord&) = default;
};

}  // namespace ddl::wire
