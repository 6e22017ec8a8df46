#include "run/workers/round_progress_watch.hpp"

#include <utility>

#include "os/clock.hpp"

namespace ddl::run {
namespace {

constexpr Duration kFirstStepLook = std::chrono::seconds(1);
constexpr Duration kLastStepLook = std::chrono::minutes(30);

}  // namespace

RoundProgressWatch::RoundProgressWatch(net::Loop& loop, const WorkerChannel& channel, Sink sink)
    : channel_(channel), sink_(std::move(sink)), start_timer_(loop), step_timer_(loop) {
}

void RoundProgressWatch::begin_round(const wire::Assignment& round) {
    began_ = os::now();
    start_ = core::StartTime(round.world_size, round.group_world_size);
    reported_ = {round.generation};
    start_timer_.cancel();
    step_timer_.cancel();
    if (round.group_rank == 0 && round.record && round.record->reached_step) {
        await_first_step(kFirstStepLook);
    }
}

// A program that first connects after its first step was not starting.
void RoundProgressWatch::on_store_connection(const std::string& address) {
    if (channel_.steps().first) {
        return;
    }
    if (const std::optional<Duration> wait = start_.on_connection(address, os::now() - began_)) {
        start_timer_.start(*wait, [this] { report(start_.value(), false); });
    }
}

void RoundProgressWatch::pass_on(core::AgentEvent event) {
    if (std::holds_alternative<core::WorkerEnded>(event) || std::holds_alternative<core::WorkerReleased>(event)) {
        report(start_.value(), true);
    }
    sink_(std::move(event));
}

void RoundProgressWatch::await_first_step(Duration wait) {
    step_timer_.start(wait, [this, wait] {
        if (!channel_.steps().first && wait < kLastStepLook) {
            await_first_step(2 * wait);
        } else {
            report(reported_.start_time, false);
        }
    });
}

void RoundProgressWatch::report(std::optional<Duration> start_time, bool with_last_step) {
    const StepSpan steps = channel_.steps();
    const wire::RoundProgress progress{reported_.generation, start_time, steps.first,
                                       with_last_step ? steps.last : reported_.last_step};
    if (std::exchange(reported_, progress) != progress) {
        sink_(core::ProgressSeen{progress});
    }
}

}  // namespace ddl::run
