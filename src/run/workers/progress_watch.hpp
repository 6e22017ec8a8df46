// Shows core::ProgressJudge the workers' shared memory and output, and passes on what it finds.
//
// Owned by Driver. It also reports how long a round took to start, and which steps it did. Its one timer expires about
// once a second while workers report steps, when a limit could have been missed, and otherwise once a minute.
#pragma once

#include <functional>
#include <map>

#include "core/agent/progress_judge.hpp"
#include "core/agent/start_time.hpp"
#include "core/live/step_rate.hpp"
#include "net/timer.hpp"
#include "run/output/log_pump.hpp"
#include "run/workers/worker_channel.hpp"

namespace ddl::run {

class Workers;

[[nodiscard]] std::uint64_t page_clock();  // now, as wire/progress_page.hpp counts

class ProgressWatch {
public:
    using Sink = std::function<void(core::AgentEvent)>;
    using HungSink = std::function<void(std::vector<core::Hung>)>;

    // `workers` is not used before the first round.
    ProgressWatch(net::Loop& loop, const plan::LaunchPlan& plan, WorkerChannel& channel, LogPump& pump,
                  Workers& workers, Sink sink, HungSink on_hung);

    void begin_round(const wire::Assignment& round);
    void end_round();
    void set_paused(bool paused);
    void on_preloaded();
    void on_store_connection(const std::string& address);
    void pass_on(core::AgentEvent event);  // Forwards a worker's event. An exit is preceded by a report of steps.
    [[nodiscard]] std::optional<double> steps_per_second(int local_rank);  // by the rank's step numbers
    [[nodiscard]] bool is_past_first_steps() const {
        return judge_.is_past_first_steps();
    }
    [[nodiscard]] Duration longest_pause() const {
        return judge_.longest_pause();
    }

private:
    [[nodiscard]] core::NodeProgress read_pages() const;
    void look_by(Instant time);
    void look();
    void look_at_step_numbers();
    void tell(core::ProgressNews news);
    void report(std::optional<Duration> connected, bool has_ended);

    const plan::LaunchPlan& plan_;
    const WorkerChannel& channel_;
    const LogPump& pump_;
    Workers& workers_;
    Sink sink_;
    HungSink on_hung_;
    net::Timer timer_;
    std::optional<Instant> look_at_;  // when the timer expires; unset between rounds
    core::ProgressJudge judge_;
    Instant began_{};
    core::StartTime start_;
    std::optional<Instant> start_ends_at_;  // unless the store gets a further connection
    std::map<int, core::StepRate> rates_;   // by local rank
    wire::RoundProgress reported_;
    bool has_told_of_start_ = false;
};

}  // namespace ddl::run
