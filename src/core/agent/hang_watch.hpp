// Whether a worker makes no progress any more: decides from what it shares with its agent, and when to look again.
//
// Called by run::ProgressWatch, which reads the memory and the clock. Pure. A section misses its limit only if that one
// section has lasted that long. A learned limit is max(10 s, 3 x the 99th percentile of the last 200 of its name), as
// soon as there have been 20.
#pragma once

#include <optional>
#include <string>

#include "base/time.hpp"
#include "wire/progress.hpp"

namespace ddl::core {

// A process that was stopped (SIGSTOP, a debugger) is the cause. One that merely waits may wait for that one, so the
// others are blamed this much later.
inline constexpr auto kBenefitOfDoubt = std::chrono::milliseconds(400);

struct Overdue {
    std::string what;  // "in section 'step' for 12.0 s, limit 10 s"
    Duration ago{};    // that the limit was missed
    std::int32_t thread = 0;
    Duration limit{};
};

struct Look {
    std::optional<Overdue> overdue;
    std::optional<Duration> again;  // from now; unset: when the worker tells of a limit
};

// `now`: the clock of the shared memory, in milliseconds. `began`: when the round did; nothing counts before.
[[nodiscard]] Look look_at(const wire::Progress& progress, bool stopped, std::uint64_t now, std::uint64_t began);

}  // namespace ddl::core
