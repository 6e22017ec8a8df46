// What a failure has in common with those before it: its node, its rank, or its error without progress.
//
// Pure functions, called by RestartPolicy. What follows from a streak is decided there and in sick_nodes.hpp.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "wire/death.hpp"
#include "wire/job_record.hpp"

namespace ddl::core {

inline constexpr Duration kSteadyRound = std::chrono::minutes(10);  // a longer one is taken to have made progress

struct RoundWork {
    std::optional<std::int64_t> last_step{};  // unset: the program does not report its steps
    bool wrote_checkpoint = false;
    std::optional<Instant> forked_at{};  // when workers last began as forks of a preloader with --preload=auto
    bool fork_differs = false;           // as in wire::RoundProgress
};

// Returns the text without the words that hold a digit, because times, pids, ports and addresses differ each time.
[[nodiscard]] std::string lasting_part(std::string_view text);

// Killed by an operator or another program, which tells nothing about the next try.
[[nodiscard]] bool is_sent_by_others(int signal);
[[nodiscard]] bool was_killed_from_outside(const wire::Death& death);
[[nodiscard]] bool is_same_failure(const wire::Death& a, const wire::Death& b);

// `deaths`: the first cause first, not empty.
[[nodiscard]] wire::FailureStreak next_streak(const wire::FailureStreak& before, const std::vector<wire::Death>& deaths,
                                              Duration round_age, const RoundWork& work);

}  // namespace ddl::core
