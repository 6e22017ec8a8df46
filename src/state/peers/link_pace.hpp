// PacedCopy sends the copy of a snapshot part in bursts, so that it does not saturate the network link that the
// training uses. It also measures how long the copy occupies the link.
//
// SnapshotSession owns the LinkPace. Pacer sets its `share` and reads its `time`, and copy_to() creates a PacedCopy for
// each copy. link_sharing.hpp computes the share and the pauses.
#pragma once

#include <atomic>
#include <chrono>

#include "state/io/io.hpp"

namespace ddl::state {

// The limit and the measurements that all copies of one rank share. Any thread may use them.
struct LinkPace {
    // Turns pacing off until the next snapshot begins. Call it when the training is waiting for the copy to finish.
    void hurry() {
        share = 1;
    }

    // The fraction of the time in which a copy may send.
    std::atomic<double> share = 1;
    // The total time that all copies so far have spent sending.
    std::atomic<std::chrono::nanoseconds> time{};
    std::atomic<bool> is_copying = false;
};

// Paces one copy on `socket`. A rank has at most one PacedCopy at a time. The methods block, and throw if `limit` is
// cancelled.
class PacedCopy {
public:
    PacedCopy(LinkPace& link, int socket, const WaitLimit& limit);
    PacedCopy(const PacedCopy&) = delete;
    PacedCopy& operator=(const PacedCopy&) = delete;
    ~PacedCopy();

    void after_piece();
    // Ends the last burst and records its time. Call it after the last piece has been sent.
    void finish();

private:
    [[nodiscard]] double share() const;
    [[nodiscard]] bool has_bytes_under_way() const;
    void end_burst();

    LinkPace& link_;
    int socket_;
    WaitLimit limit_;
    worker::Deadline::Clock::time_point began_ = worker::Deadline::Clock::now();
    worker::Deadline::Clock::time_point burst_began_ = began_;
    std::chrono::nanoseconds link_time_{};
};

}  // namespace ddl::state
