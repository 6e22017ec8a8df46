// Copies a test pattern to GPU memory and back, with the same code that resumes and snapshots use. `ddlaunch test`
// calls this to check the GPU.
//
// The test needs no agent, and leaves nothing behind. It has no timeout, so it blocks for as long as the driver does.
#pragma once

#include <chrono>
#include <span>

#include "base/result.hpp"

namespace ddl::state {

struct RoundTrip {
    // The duration of the fastest of several copies from the device to the host.
    std::chrono::nanoseconds copy_time = std::chrono::nanoseconds::max();
    bool is_pinned = false;
};

// Overwrites `device_memory`. An error names the failed call, or says that the bytes read differ from those written.
[[nodiscard]] Result<RoundTrip> try_round_trip(std::span<char> device_memory);

}  // namespace ddl::state
