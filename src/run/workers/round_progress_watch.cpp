#include "run/workers/round_progress_watch.hpp"

#include <algorithm>
#include <utility>

#include "os/clock.hpp"

namespace ddl::run {

RoundProgressWatch::RoundProgressWatch(net::Loop& loop, WorkerChannel& channel, Sink sink)
    : channel_(channel), sink_(std::move(sink)), start_timer_(loop), step_timer_(loop) {
    channel.when_page_comes([this] {
        if (is_running_) {
            step_timer_.start(Duration::zero(), [this] { look(); });
        }
    });
}

void RoundProgressWatch::begin_round(const wire::Assignment& round) {
    began_ = os::now();
    start_ = core::StartTime(round.world_size, round.group_world_size);
    reported_ = {round.generation};
    is_running_ = true;
    has_told_of_start_ = false;
    start_timer_.cancel();
    rates_.clear();
    steps_.begin_round(counts(), began_);
    await_look();
}

void RoundProgressWatch::end_round() {
    is_running_ = false;
    step_timer_.cancel();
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

core::StepCounts RoundProgressWatch::counts() const {
    core::StepCounts counts;
    for (const SharedPage& shared : channel_.pages()) {
        counts[shared.pid] = wire::read_step_count(*shared.page);
    }
    return counts;
}

std::optional<double> RoundProgressWatch::steps_per_second(int local_rank) {
    look_at_step_numbers();
    return rates_[local_rank].per_second(os::now());
}

// If several processes of a rank report steps in this round, the last one counts.
void RoundProgressWatch::look_at_step_numbers() {
    std::map<int, std::uint64_t> steps;
    for (const SharedPage& shared : channel_.pages()) {
        if (shared.page->steps.first != 0) {  // otherwise the step number is left from an earlier round
            steps[shared.local_rank] = shared.page->steps.asked;
        }
    }
    for (const auto& [local_rank, step] : steps) {
        rates_[local_rank].record(step, os::now());
    }
}

void RoundProgressWatch::look() {
    look_at_step_numbers();
    const std::optional<wire::StepPace> pace = steps_.look(counts(), is_suspended_, os::now());
    await_look();
    if (pace) {
        sink_(core::ProgressSeen{{.generation = reported_.generation, .pace = pace}});
    }
    if (steps_.is_past_first_steps() ? !std::exchange(has_told_of_start_, true) : pace.has_value()) {
        report(reported_.start_time, false);
    }
}

void RoundProgressWatch::await_look() {
    if (const std::optional<Instant> next = steps_.next_look()) {
        step_timer_.start(*next - os::now(), [this] { look(); });
    }
}

// The time of a step, on which the end of the start depends, is known only after some steps.
void RoundProgressWatch::report(std::optional<Duration> connected, bool has_ended) {
    const StepSpan steps = channel_.steps();
    wire::RoundProgress progress{reported_.generation, connected, steps.first, reported_.last_step};
    if (has_ended || steps_.is_past_first_steps()) {
        progress.start_time = std::max(connected, steps_.start_time());
    }
    if (has_ended) {
        progress.last_step = steps.last;
        progress.overdue = steps_.overdue(os::now());
    }
    if (std::exchange(reported_, progress) != progress) {
        sink_(core::ProgressSeen{progress});
    }
}

}  // namespace ddl::run
