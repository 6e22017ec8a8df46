// Pacer runs the thread that agrees with the other ranks on the step of the next snapshot.
//
// A program's code for saving may contain collectives, so all ranks must take the snapshot at the same step. The ranks
// use the two-phase protocol of core/rounds/step_agreement.hpp, but run it through the store. The training thread waits
// only if it reaches a proposed step before all ranks have voted, and then for about 2 s at most.
#pragma once

#include <atomic>
#include <cstdint>
#include <thread>

#include "state/engine/copier.hpp"
#include "state/engine/pacing.hpp"
#include "state/peers/link_sharing.hpp"
#include "wire/fault_history.hpp"
#include "wire/step_words.hpp"

namespace ddl::state {

class Pacer {
public:
    Pacer(SnapshotSession& session, Copier& copier, Exchange exchange);
    Pacer(const Pacer&) = delete;
    Pacer& operator=(const Pacer&) = delete;
    ~Pacer();

    // The training thread calls these three methods.
    [[nodiscard]] bool is_due(std::uint64_t step) noexcept;
    void on_begin() noexcept;
    void on_done() noexcept;

private:
    void run();
    [[nodiscard]] bool is_time();
    [[nodiscard]] PaceFacts facts(const Copier::Progress& copier) const;
    [[nodiscard]] ContentionMeter::Sample sample() const;
    void agree();

    SnapshotSession& session_;
    Copier& copier_;
    Exchange exchange_;
    wire::StepWords words_{};
    // The time at which the last snapshot ended. It is time_point::max() while a snapshot is being taken.
    std::atomic<worker::Deadline::Clock::time_point> idle_since_;
    // The number of steps by which the proposed step lies ahead of the furthest rank.
    std::uint64_t distance_ = 1;
    // Whether a snapshot was due at once because the replicas differ. That happens only once, so that a program which
    // skips that snapshot is not asked again at every step.
    bool has_ordered_replacement_ = false;
    const wire::FaultHistory history_;
    const worker::Deadline::Clock::time_point began_ = worker::Deadline::Clock::now();
    // Only the training thread uses the meter.
    ContentionMeter meter_;
    // The latest estimate of `meter_`, for the pacer's thread. It is 0 before the first snapshot, so that the copy made
    // during a resume does not count as a cost.
    std::atomic<double> contention_ = 0;
    // The value that `session_.link.time`, the total time spent sending copies, had when the last snapshot began.
    std::atomic<std::chrono::nanoseconds> earlier_link_time_{};
    std::thread thread_;
};

}  // namespace ddl::state
