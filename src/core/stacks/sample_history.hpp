// Keeps the latest stack samples of one rank, and sums them up as a profile. Each sample shows the thread that the
// sampler chose as the best sign of what the rank is doing, which need not be the main thread.
//
// stacks::StackSampler takes the samples and owns this history. The class does no I/O, and keeps at most kMaxSamples.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>

#include "core/stacks/waits.hpp"
#include "wire/rank_status.hpp"

namespace ddl::core {

struct ThreadSample {
    enum class State : std::uint8_t { kAsleep, kRunning, kStopped };

    wire::Frames stack{};  // empty if the stack could not be read
    State state = State::kAsleep;
    // How often the thread has gone to sleep so far. This distinguishes a loop around a blocking call from a single
    // call that never returns.
    std::uint64_t sleeps = 0;
};

class SampleHistory {
public:
    static constexpr std::size_t kMaxSamples = 1024;

    void add(ThreadSample sample, Instant now);
    // Returns the profile of the samples taken at or after `since`. Its stacks take at most `stack_bytes` in total.
    [[nodiscard]] wire::Profile profile(Instant since, std::size_t stack_bytes) const;

private:
    struct Entry {
        Instant at;
        std::shared_ptr<const wire::Frames> stack;  // consecutive samples with the same stack share one copy
        bool waits = false;
        bool runs = false;
    };

    std::deque<Entry> entries_;
    Wait wait_ = Wait::kNone;  // the kind of wait that the last entry's stack shows
    std::uint64_t sleeps_ = 0;
    Instant moved_at_{};
};

}  // namespace ddl::core
