// Sends a copy in bursts, so that it does not take the training's link, and measures its time on that link.
//
// The session owns the LinkPace. Pacer sets its share and reads its time, and copy_to_holder makes a PacedCopy for each
// copy. link_sharing.hpp has the decisions.
#pragma once

#include <atomic>
#include <chrono>

#include "state/io/io.hpp"

namespace ddl::state {

// Any thread may use it.
struct LinkPace {
    // The training waits for the copier, so copies are not paced until the next snapshot begins.
    void hurry() {
        share = 1;
    }

    std::atomic<double> share = 1;                 // the share of the time in which a copy may send
    std::atomic<std::chrono::nanoseconds> time{};  // how long all copies so far have been on the link
    std::atomic<bool> is_copying = false;
};

// A rank has one at a time. Its calls block, and throw if `limit` is cancelled.
class PacedCopy {
public:
    PacedCopy(LinkPace& link, int socket, const WaitLimit& limit);
    PacedCopy(const PacedCopy&) = delete;
    PacedCopy& operator=(const PacedCopy&) = delete;
    ~PacedCopy();

    void after_piece();
    void finish();  // after the last piece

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
