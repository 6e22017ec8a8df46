#include "core/snapshots/memory_policy.hpp"

#include <algorithm>
#include <chrono>
#include <cstdlib>

namespace ddl::core {
namespace {

// These are divisors of a memory limit. The reserve is at least a tenth of the limit, and a fiftieth is negligible.
constexpr std::int64_t kSmallestReserveShare = 10;
constexpr std::int64_t kNegligibleMemoryShare = 50;
// If the program's growth would use up the free memory within these times, the snapshots' parts are moved out of
// memory, or are dropped at once.
constexpr double kSecondsToMoveParts = 2;
constexpr double kSecondsToDropParts = 0.1;
// This is the fastest growth of memory use that is assumed. The polling interval is chosen so that the workers ask for
// advice again before such growth has used up the free memory.
constexpr std::int64_t kFastestBytesPerMillisecond = 20'000'000;

bool can_snapshots_cause_kill(const MemoryLimit& limit) {
    return limit.kills && limit.shared > limit.total / kNegligibleMemoryShare;
}

}  // namespace

std::uint64_t present_memory_room(std::span<const MemoryLimit> limits) {
    std::int64_t room = INT64_MAX;
    for (const MemoryLimit& limit : limits) {
        room = std::min(room, limit.total - limit.total / kSmallestReserveShare - limit.used);
    }
    return static_cast<std::uint64_t>(std::max<std::int64_t>(room, 0));
}

// Records a sample of the program's memory use. Several ranks may poll at nearly the same time, so the growth rate is
// updated only after an interval that is long enough to measure it.
void MemoryPolicy::History::add(std::int64_t program_bytes, Instant now) {
    peak = std::max(peak, program_bytes);
    if (now - measured_at >= wire::kShortestMemoryPoll) {
        growth = static_cast<double>(peak - earlier_peak) / std::chrono::duration<double>(now - measured_at).count();
        earlier_peak = peak;
        measured_at = now;
    }
}

// Forgets a peak that the program has not come near for `peak_lifetime`. A single peak, which another user may have
// caused, must not keep snapshots out of memory for the rest of the job. Each further peak is remembered ten times as
// long, so that memory soon stays reserved for regular peaks, such as evaluations.
void MemoryPolicy::History::forget_old_peak(std::int64_t program_bytes, std::int64_t negligible_bytes, Instant now) {
    if (program_bytes >= peak - negligible_bytes) {
        near_peak_at = now;
    } else if (now - near_peak_at > peak_lifetime) {
        peak = earlier_peak = program_bytes;
        peak_lifetime *= 10;
    }
}

// Updates `shared_bytes`, the program's own shared memory, as all shared memory minus the snapshots. `count` misses
// snapshots that are being freed, so the result may change only by as much as the total shared memory has changed.
void MemoryPolicy::Use::update_shared_bytes(const MemoryLimit& limit, const CountSnapshots& count) {
    const std::int64_t change = limit.shared - all_shared_at_count;
    if (std::abs(change) <= limit.total / kNegligibleMemoryShare) {
        return;
    }
    if (const std::optional<std::int64_t> snapshots = count()) {
        const auto [least, most] = std::minmax({shared_bytes, shared_bytes + change});
        shared_bytes = std::clamp(limit.shared - *snapshots, least, most);
    }
    shared_bytes = std::clamp<std::int64_t>(shared_bytes, 0, limit.shared);
    all_shared_at_count = limit.shared;
}

// Computes the advice for one memory limit. Snapshots must give memory back only when a quarter of the reserve is used
// up, so that small changes in memory use do not move them to disk.
wire::MemoryAdvice MemoryPolicy::advice_for(const MemoryLimit& limit, const Use& use) {
    const History& history = use.private_memory;
    const auto growth_in = [&history](double time) {
        return static_cast<std::int64_t>(history.growth * time);
    };
    const std::int64_t free = limit.total - limit.used;
    const std::int64_t free_at_peak = limit.total - use.all_memory.peak - (limit.shared - use.shared_bytes);
    const std::int64_t reserve = std::max(limit.total / kSmallestReserveShare, (limit.total - history.peak) / 4);
    const auto pause = std::clamp(std::chrono::milliseconds(free / kFastestBytesPerMillisecond),
                                  wire::kShortestMemoryPoll, wire::kLongestMemoryPoll);
    const bool is_dangerous = can_snapshots_cause_kill(limit);
    if (is_dangerous && free < limit.total / kNegligibleMemoryShare + growth_in(kSecondsToDropParts)) {
        return {0, wire::MemoryPressure::kCritical, wire::kShortestMemoryPoll};
    }
    // Fast growth counts only once half of the limit is used, because a program that is far from the limit may well
    // stop growing.
    const bool runs_out_soon = is_dangerous && free < std::min(growth_in(kSecondsToMoveParts), limit.total / 2);
    if (runs_out_soon || free_at_peak < reserve - reserve / 4) {
        return {0, wire::MemoryPressure::kShort, pause};
    }
    const std::int64_t room = std::max<std::int64_t>(free_at_peak - reserve, 0);
    return {static_cast<std::uint64_t>(room), wire::MemoryPressure::kNone, pause};
}

wire::MemoryAdvice MemoryPolicy::advise(std::span<const MemoryLimit> limits, Instant now, const CountSnapshots& count) {
    wire::MemoryAdvice tightest;
    if (is_memory_denied_) {
        tightest = {0, wire::MemoryPressure::kShort};
    }
    for (const MemoryLimit& limit : limits) {
        const std::int64_t program = limit.used - limit.shared;
        const History first{program, program, now};
        Use& use = uses_.try_emplace(limit.name, Use{first, first}).first->second;
        use.update_shared_bytes(limit, count);
        const auto record = [&limit, now](History& history, std::int64_t bytes) {
            history.add(bytes, now);
            history.forget_old_peak(bytes, limit.total / kNegligibleMemoryShare, now);
        };
        record(use.private_memory, program);
        record(use.all_memory, program + use.shared_bytes);
        has_had_large_snapshots_ = has_had_large_snapshots_ || can_snapshots_cause_kill(limit);
        const wire::MemoryAdvice advice = advice_for(limit, use);
        tightest.room = std::min(tightest.room, advice.room);
        tightest.pressure = std::max(tightest.pressure, advice.pressure);
        tightest.ask_again_in = std::min(tightest.ask_again_in, advice.ask_again_in);
    }
    return tightest;
}

void MemoryPolicy::on_out_of_memory() {
    is_memory_denied_ = has_had_large_snapshots_;
}

}  // namespace ddl::core
