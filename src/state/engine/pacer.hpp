// The thread that agrees with the other ranks on the step of the next snapshot.
//
// A program's save may contain collectives, so all ranks must find the same step due. They agree in the two phases of
// core/rounds/step_agreement.hpp, but through the store. The training thread waits only if it reaches a proposed step
// before the votes are in, and 2 s at most.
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

    // These are for the training thread.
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
    std::atomic<worker::Deadline::Clock::time_point> idle_since_;  // the greatest time while a snapshot is being taken
    std::uint64_t distance_ = 1;                                   // from the furthest rank to the proposed step
    const wire::FaultHistory history_;
    const worker::Deadline::Clock::time_point began_ = worker::Deadline::Clock::now();
    ContentionMeter meter_;  // only the training thread uses it
    // The meter's estimate. It is 0 before the first snapshot, so that the copy at a resume is not charged.
    std::atomic<double> contention_ = 0;
    // The session's time on the link when the last snapshot began.
    std::atomic<std::chrono::nanoseconds> earlier_link_time_{};
    std::thread thread_;
};

}  // namespace ddl::state
