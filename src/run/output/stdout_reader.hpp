// Decides whether the workers notice that the reader of the launcher's stdout has gone.
//
// They must notice the end of `head`. But the signal that stops or warns a job also ends its `tee`, and a broken pipe
// would then kill workers that are saving. Either event may be seen first. So their pipe stays open for a second,
// and for good if a signal explains the loss. What they write to it is discarded.
//
// Workers that have inherited the pipe write to it directly. For them, the agent takes the reader's place, but a write
// in the moment before still fails. It reads only after the last reader has gone. Owned by LogPump; never blocks.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "base/time.hpp"
#include "net/loop.hpp"
#include "net/timer.hpp"
#include "os/fd.hpp"

namespace ddl::run {

class StdoutReader {
public:
    StdoutReader(net::Loop& loop, int stdout_fd, std::function<void()> report_loss)
        : loop_(loop), stdout_(stdout_fd), report_loss_(std::move(report_loss)), timer_(loop) {
    }

    // A worker is about to inherit stdout.
    void on_inherited();
    // Call this before the workers get the signal.
    void on_signal(bool is_stopping);
    // Notes that the reader has gone, and returns true while the workers must not notice.
    [[nodiscard]] bool try_to_hide_loss();
    [[nodiscard]] bool is_loss_explained() const {
        return lost_at_ && *lost_at_ < explained_until_;
    }
    // Closes the agent's read end of the pipe. Call it when the event loop has ended, since nothing drains it then.
    void release();

private:
    void look();
    void hold_pipe();

    net::Loop& loop_;
    int stdout_;
    std::function<void()> report_loss_;  // may be called again and again
    std::optional<Instant> lost_at_;
    Instant explained_until_{};  // a signal explains a loss that is seen before this time
    os::Fd write_end_;           // of an inherited pipe; it reports an error when the last reader has gone
    os::Fd read_end_;
    std::unique_ptr<net::Watch> watch_;  // of one of these ends
    net::Timer timer_;
};

}  // namespace ddl::run
