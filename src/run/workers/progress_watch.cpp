#include "run/workers/progress_watch.hpp"

#include <algorithm>
#include <ctime>
#include <utility>

#include "core/deadline.hpp"
#include "os/clock.hpp"
#include "os/process.hpp"
#include "run/workers/workers.hpp"

namespace ddl::run {

std::uint64_t page_clock() {
    timespec time{};
    ::clock_gettime(CLOCK_MONOTONIC, &time);
    return static_cast<std::uint64_t>(time.tv_sec) * 1000 + static_cast<std::uint64_t>(time.tv_nsec) / 1'000'000;
}

ProgressWatch::ProgressWatch(net::Loop& loop, const plan::LaunchPlan& plan, WorkerChannel& channel, LogPump& pump,
                             Workers& workers, Sink sink, HungSink on_hung)
    : plan_(plan),
      channel_(channel),
      pump_(pump),
      workers_(workers),
      sink_(std::move(sink)),
      on_hung_(std::move(on_hung)),
      timer_(loop),
      judge_(plan.job.hang_timeout) {
    channel.when_page_or_limit_comes([this] { look_by(os::now()); });
}

void ProgressWatch::begin_round(const wire::Assignment& round) {
    began_ = os::now();
    start_ = core::StartTime(round.world_size, round.group_world_size);
    start_ends_at_.reset();
    reported_ = {round.generation};
    has_told_of_start_ = false;
    rates_.clear();
    judge_.begin_round(read_pages().counts, began_);
    look_at_ = Instant::max();
    look_by(judge_.next_look());
}

void ProgressWatch::end_round() {
    look_at_.reset();
    timer_.cancel();
}

void ProgressWatch::set_paused(bool paused) {
    judge_.set_paused(paused, os::now());
    look_by(os::now());
}

// Until now there was no worker that could print.
void ProgressWatch::on_preloaded() {
    judge_.restart_limits(os::now());
}

// A program that first connects after its first step was not starting.
void ProgressWatch::on_store_connection(const std::string& address) {
    if (channel_.steps().first) {
        return;
    }
    if (const std::optional<Duration> wait = start_.on_connection(address, os::now() - began_)) {
        start_ends_at_ = os::now() + *wait;
        look_by(*start_ends_at_);
    }
}

void ProgressWatch::pass_on(core::AgentEvent event) {
    if (std::holds_alternative<core::WorkerEnded>(event) || std::holds_alternative<core::WorkerReleased>(event)) {
        report(start_.value(), true);
    }
    sink_(std::move(event));
}

core::NodeProgress ProgressWatch::read_pages() const {
    core::NodeProgress node{.page_time = page_clock(), .is_stopped = os::is_stopped};
    for (const auto& [local_rank, pid, page] : channel_.pages()) {
        node.counts[pid] = wire::read_step_count(*page);
        node.pages.push_back({local_rank, pid, wire::read_progress(*page)});
    }
    return node;
}

std::optional<double> ProgressWatch::steps_per_second(int local_rank) {
    look_at_step_numbers();
    return rates_[local_rank].per_second(os::now());
}

// If several processes of a rank report steps in this round, the last one counts.
void ProgressWatch::look_at_step_numbers() {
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

void ProgressWatch::look_by(Instant time) {
    if (look_at_ && time < *look_at_) {
        look_at_ = time;
        timer_.start(time - os::now(), [this] { look(); });
    }
}

void ProgressWatch::look() {
    look_at_step_numbers();
    judge_.on_output(pump_.last_output());  // A worker that waits for the console is not silent.
    const core::NodeProgress node = read_pages();
    const Instant now = os::now();
    if (workers_.awaits_preloader()) {
        judge_.restart_limits(now);
    }
    core::ProgressNews news = judge_.look(node, now);
    const bool has_start_ended = core::take_if_due(start_ends_at_, now);
    look_at_ = Instant::max();
    look_by(std::min(judge_.next_look(), start_ends_at_.value_or(Instant::max())));
    if (has_start_ended) {
        report(start_.value(), false);
    }
    tell(std::move(news));
}

void ProgressWatch::tell(core::ProgressNews news) {
    if (news.pace) {
        sink_(core::ProgressSeen{{.generation = reported_.generation, .pace = news.pace}});
    }
    // The start is reported with each change of pace during the first steps, and once more after them.
    const bool is_report_due =
        judge_.is_past_first_steps() ? !std::exchange(has_told_of_start_, true) : news.pace.has_value();
    if (is_report_due) {
        report(reported_.start_time, false);
    }
    if (!news.hung.empty()) {
        for (const SharedPage& shared : channel_.pages()) {
            if (const std::int32_t thread = news.hung_threads[shared.pid]; thread != 0) {
                shared.page->thread = thread;
            }
        }
        on_hung_(std::move(news.hung));
    }
    const Duration limit_while_dying = plan_.job.hang_timeout + plan_.supervision.teardown_timeout;
    if (news.silent && (news.silent->lasted > limit_while_dying || !workers_.all_are_dying())) {
        workers_.look_at_scripts();
        sink_(*news.silent);
    }
}

// The time of a step, on which the end of the start depends, is known only after some steps.
void ProgressWatch::report(std::optional<Duration> connected, bool has_ended) {
    const StepSpan steps = channel_.steps();
    wire::RoundProgress progress{reported_.generation, connected, steps.first, reported_.last_step};
    if (has_ended || judge_.is_past_first_steps()) {
        progress.start_time = std::max(connected, judge_.start_time());
    }
    if (has_ended) {
        progress.last_step = steps.last;
        progress.overdue = judge_.overdue(os::now());
    }
    if (std::exchange(reported_, progress) != progress) {
        sink_(core::ProgressSeen{progress});
    }
}

}  // namespace ddl::run
