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

#include "core/stacks/sample_roles.hpp"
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
    // What the source of the innermost frame says (WaitingLines).
    bool is_on_waiting_line = false;
    bool serves_pipeline = false;
};

class SampleHistory {
public:
    static constexpr std::size_t kMaxSamples = 1024;

    // Adds a sample, and keeps the last `kept`. Returns whether it shows the data loader, or a new wait for other
    // ranks.
    bool add(ThreadSample sample, Instant now, std::size_t kept = kMaxSamples);
    // Returns the profile of the samples taken at or after `since`. Its stacks take at most `stack_bytes` in total.
    [[nodiscard]] wire::Profile profile(Instant since, std::size_t stack_bytes) const;

private:
    enum class Stretch : std::uint8_t { kWork, kWait, kOffStep, kLoader };
    // Samples with the same stack mostly share one of these.
    struct KnownStack {
        wire::Frames frames;
        Wait wait = Wait::kNone;
        SampleRole role = SampleRole::kStep;
    };
    struct Entry {
        Instant at;
        std::shared_ptr<const KnownStack> stack;
        bool waits = false;
        bool runs = false;
        SampleRole role = SampleRole::kStep;
        Stretch stretch = Stretch::kWork;
        bool begins_stretch = true;
    };

    [[nodiscard]] std::shared_ptr<const KnownStack> known_stack(wire::Frames frames) const;
    [[nodiscard]] int samples_in_pauses(Stretch stretch, const wire::Profile& profile) const;

    std::deque<Entry> entries_;
    Instant woke_at_{};
    std::uint64_t sleeps_ = 0;
    Instant moved_at_{};
};

}  // namespace ddl::core
