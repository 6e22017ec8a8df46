// Takes device memory through the copies of a snapshot and a resume, for `ddlaunch test`.
//
// It needs no agent, and keeps nothing. It blocks for as long as the driver does.
#pragma once

#include <chrono>
#include <span>

#include "base/result.hpp"

namespace ddl::state {

struct RoundTrip {
    std::chrono::nanoseconds copy_time = std::chrono::nanoseconds::max();  // of the fastest copy to the host
    bool is_pinned = false;
};

// Overwrites `device_memory`. An error names the failed call, or says that the bytes read differ from those written.
[[nodiscard]] Result<RoundTrip> try_round_trip(std::span<char> device_memory);

}  // namespace ddl::state
