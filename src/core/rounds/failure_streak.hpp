// Compares a failure with the failures before it. A streak is a series of failures on the same node, on the same rank,
// or with the same error and no progress in between.
//
// RestartPolicy calls these pure functions. RestartPolicy and sick_nodes.hpp decide what to do about a streak.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "wire/death.hpp"
#include "wire/job_record.hpp"

namespace ddl::core {

// A round that lasts longer than this is assumed to have made progress.
inline constexpr Duration kSteadyRound = std::chrono::minutes(10);

struct RoundWork {
    // The last step of the round. It is unset if the program does not report its steps.
    std::optional<std::int64_t> last_step{};
    bool wrote_checkpoint = false;
    // When workers were last started as forks of a preloader, with --preload=auto.
    std::optional<Instant> forked_at{};
    // Whether a forked worker has exited because a fresh process would have imported its modules differently.
    bool fork_differs = false;
};

// Returns the text without the words that hold a digit, because times, pids, ports and addresses differ each time.
[[nodiscard]] std::string lasting_part(std::string_view text);

// Whether the signal usually comes from an operator or another program. Such a kill does not suggest that the next
// round will fail too.
[[nodiscard]] bool is_sent_by_others(int signal);
[[nodiscard]] bool was_killed_from_outside(const wire::Death& death);
[[nodiscard]] bool is_same_failure(const wire::Death& a, const wire::Death& b);

// Returns the streak `before`, updated with a new failure. `deaths` must not be empty, and starts with the death that
// caused the failure.
[[nodiscard]] wire::FailureStreak next_streak(const wire::FailureStreak& before, const std::vector<wire::Death>& deaths,
                                              Duration round_age, const RoundWork& work);

}  // namespace ddl::core
