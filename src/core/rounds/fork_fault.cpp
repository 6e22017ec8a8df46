#include "core/rounds/fork_fault.hpp"

#include <algorithm>

#include "core/agent/last_words.hpp"
#include "core/rounds/restart_policy.hpp"

namespace ddl::core {

bool may_be_fault_of_forks(const std::vector<wire::Death>& deaths, const RoundWork& work, const JobSettings& rules,
                           Instant now) {
    // A failure is early if it comes within the time for which a worker's imports are recorded.
    constexpr auto kEarly = std::chrono::minutes(2);
    const auto is_loss = [](const wire::Death& death) {
        return death.kind == wire::DeathKind::kNodeLost;
    };
    // Never retry after the loss of a node: if this was the job's final round, that node may still be running workers.
    if (!work.forked_at || std::ranges::any_of(deaths, is_loss)) {
        return false;
    }
    const wire::Death& first = deaths.front();
    const bool is_silence = first.kind == wire::DeathKind::kHung && first.rank < 0;
    const Duration stalled = std::max(is_silence ? rules.hang_timeout : Duration::zero(), time_spent_waiting(first));
    const bool has_trained = work.last_step > 0 || work.wrote_checkpoint;
    const bool is_own = first.kind != wire::DeathKind::kOutOfMemory && !was_killed_from_outside(first);
    const bool is_final = std::ranges::count(rules.no_restart_codes, exit_code_of(deaths)) > 0;
    return work.fork_differs || (is_own && !is_final && !has_trained && now - stalled - *work.forked_at < kEarly);
}

}  // namespace ddl::core
