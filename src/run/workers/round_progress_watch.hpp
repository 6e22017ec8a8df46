// Finds out for the job's account how long a round took to start, and which steps it did.
//
// Owned by Driver. It looks a few times while workers start, and when they end; never while they train.
#pragma once

#include <functional>

#include "core/agent/start_time.hpp"
#include "net/timer.hpp"
#include "run/workers/worker_channel.hpp"

namespace ddl::run {

class RoundProgressWatch {
public:
    using Sink = std::function<void(core::AgentEvent)>;

    RoundProgressWatch(net::Loop& loop, const WorkerChannel& channel, Sink sink);

    void begin_round(const wire::Assignment& round);
    void on_store_connection(const std::string& address);
    void pass_on(core::AgentEvent event);  // of a worker; the news of its steps goes before that of its end

private:
    void await_first_step(Duration wait);
    void report(std::optional<Duration> start_time, bool with_last_step);

    const WorkerChannel& channel_;
    Sink sink_;
    net::Timer start_timer_;
    net::Timer step_timer_;
    Instant began_{};
    core::StartTime start_;
    wire::RoundProgress reported_;
};

}  // namespace ddl::run
