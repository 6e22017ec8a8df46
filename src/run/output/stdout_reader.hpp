// Decides whether the workers get a broken pipe when the reader of the launcher's stdout has gone.
//
// With `ddlaunch ... | head`, they must get it. But with `| tee`, the signal that stops or warns a job also kills tee,
// and a broken pipe would then kill workers that are saving. The signal and the loss of the reader may be seen in
// either order. So the workers' pipe stays open for a second, and permanently if a signal explains the loss. What the
// workers write to it is discarded.
//
// Workers that have inherited the launcher's stdout write to that pipe directly. For them, the agent opens the pipe as
// a substitute reader, and reads only after the real reader has gone. A write just before the agent steps in still
// fails. LogPump owns this object. It never blocks.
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

    // Call this when a worker is about to inherit the launcher's stdout.
    void on_inherited();
    // Call this when the job gets a signal, before it is passed to the workers. `is_stopping` says that it ends the
    // job.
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
    std::function<void()> report_loss_;  // This callback may be called repeatedly.
    std::optional<Instant> lost_at_;
    Instant explained_until_{};  // A loss of the reader that is seen before this time is attributed to a signal.
    // The agent's own write end of the stdout pipe that workers inherit. Polling it shows when the last reader has
    // gone.
    os::Fd write_end_;
    os::Fd read_end_;
    std::unique_ptr<net::Watch> watch_;  // Watches either write_end_ or read_end_.
    net::Timer timer_;
};

}  // namespace ddl::run
