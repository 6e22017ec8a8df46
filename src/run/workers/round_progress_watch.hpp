// Finds out how long a round took to start, which steps it did and how fast, and when its steps pause.
//
// Owned by Driver. core::StepWatch decides when to look at the workers' memory: about once a second while they report
// steps, and never if none of them uses the library.
#pragma once

#include <functional>
#include <map>

#include "core/agent/start_time.hpp"
#include "core/agent/step_watch.hpp"
#include "core/live/step_rate.hpp"
#include "net/timer.hpp"
#include "run/workers/worker_channel.hpp"

namespace ddl::run {

class RoundProgressWatch {
public:
    using Sink = std::function<void(core::AgentEvent)>;

    RoundProgressWatch(net::Loop& loop, WorkerChannel& channel, Sink sink);

    void begin_round(const wire::Assignment& round);
    void end_round();
    void set_paused(bool paused) {
        is_suspended_ = paused;
    }
    void on_store_connection(const std::string& address);
    void pass_on(core::AgentEvent event);  // of a worker; the news of its steps goes before that of its end
    [[nodiscard]] std::optional<double> steps_per_second(int local_rank);  // by the rank's step numbers

private:
    [[nodiscard]] core::StepCounts counts() const;
    void look();
    void look_at_step_numbers();
    void await_look();
    void report(std::optional<Duration> connected, bool has_ended);

    const WorkerChannel& channel_;
    Sink sink_;
    net::Timer start_timer_;
    net::Timer step_timer_;
    Instant began_{};
    core::StartTime start_;
    core::StepWatch steps_;
    std::map<int, core::StepRate> rates_;  // by local rank
    wire::RoundProgress reported_;
    bool is_running_ = false;
    bool is_suspended_ = false;
    bool has_told_of_start_ = false;
};

}  // namespace ddl::run
