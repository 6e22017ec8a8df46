// Adds the time of a wait for other ranks to the worker's progress page.
//
// The agent compares these times to find a slow rank of a native program, whose stack it does not read unasked. A long
// wait counts as 2 s, because another rank probably evaluates or saves meanwhile. Nothing here blocks or throws.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "worker/agent_link.hpp"

namespace ddl::worker {

class TimedWait {
public:
    TimedWait() = default;
    TimedWait(const TimedWait&) = delete;
    TimedWait& operator=(const TimedWait&) = delete;
    ~TimedWait() {
        constexpr std::chrono::steady_clock::duration kMostCounted = std::chrono::seconds(2);
        const auto time = std::min(std::chrono::steady_clock::now() - began_, kMostCounted);
        page_.waited.fetch_add(static_cast<std::uint64_t>(time / std::chrono::microseconds(1)),
                               std::memory_order_relaxed);
    }

private:
    wire::ProgressPage& page_ = progress_page();
    std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
};

}  // namespace ddl::worker
