#include "run/live/pace_watch.hpp"

#include <algorithm>
#include <utility>

#include "core/stacks/sample_roles.hpp"
#include "os/by_argument.hpp"
#include "os/clock.hpp"
#include "run/workers/progress_watch.hpp"
#include "stacks/python_stack.hpp"
#include "wire/progress.hpp"

namespace ddl::run {
namespace {

constexpr Duration kPaceReadingInterval = std::chrono::seconds(5);
constexpr Duration kTimedWaitsSpan = std::chrono::seconds(65);

Duration time_in_sections_off_step(const std::vector<wire::SectionTime>& sections) {
    constexpr std::int64_t kYearMs = std::int64_t{365} * 86'400'000;  // The worker may have written any count.
    Duration time{};
    for (const wire::SectionTime& section : sections) {
        if (core::role_of_section(section.name) == core::SampleRole::kOffStep) {
            const std::int64_t mean_ms = section.mean / std::chrono::milliseconds(1);
            time += std::chrono::milliseconds(
                std::min(mean_ms * std::min<std::int64_t>(section.count, INT32_MAX), kYearMs));
        }
    }
    return time;
}

}  // namespace

PaceWatch::PaceWatch(Parts parts)
    : parts_(std::move(parts)), began_(os::now()), next_reading_(parts_.loop), next_request_(parts_.loop) {
}

void PaceWatch::begin_round(const wire::Assignment& round) {
    round_.emplace(Round{round.generation.number(), round.group_rank < 2});
    next_reading_.start(2 * kPaceReadingInterval, [this] { read(); });
}

void PaceWatch::end_round() {
    next_reading_.cancel();
    next_request_.cancel();
    check_.stop();
    parts_.notes.findings().stop_costs(os::now());
    sampler_.stop();
    round_.reset();
}

void PaceWatch::read() {
    next_reading_.start(kPaceReadingInterval, [this] { read(); });
    const Instant now = os::now();
    for (const wire::FindingNote& finding : round_->gpus.add(parts_.hardware.loads(), parts_.node_name)) {
        parts_.notes.report(finding);
    }
    std::vector<wire::RankStatus> ranks = parts_.own_ranks();
    std::erase_if(ranks, [](const wire::RankStatus& rank) { return !rank.is_alive(); });
    find_interpreters(ranks);
    for (const bool begins_wait : sampler_.take_glances()) {
        round_->suspicion.add(begins_wait, now);
    }
    round_->suspicion.set_speed(read_speed(ranks));
    const Duration unspent = core::unspent_cpu_time(sampler_.cpu_time(), now - began_);
    const bool has_finding = round_->keeps_sampling && core::has_pace_finding(parts_.notes.findings());
    if (!ranks.empty() && now >= round_->checked_until && round_->suspicion.is_check_due(unspent, has_finding, now)) {
        parts_.tell_coordinator({round_->generation});
    }
}

// A worker may be a script that starts Python later, or several times, so the search is repeated, ever more rarely.
void PaceWatch::find_interpreters(const std::vector<wire::RankStatus>& ranks) {
    if (os::now() < round_->search_at) {
        return;
    }
    round_->search_at = os::now() + std::chrono::seconds(10) * std::min(++round_->searches, 12);
    std::vector<pid_t> pids;
    for (const wire::RankStatus& rank : ranks) {
        const auto known = round_->interpreters.extract(rank.local_rank);
        const bool is_there = known && stacks::is_python_interpreter(known.mapped());
        const pid_t pid = is_there ? known.mapped() : os::program_behind_tools(rank.pid);
        if (is_there || stacks::is_python_interpreter(pid)) {
            round_->interpreters[rank.local_rank] = pid;
            pids.push_back(pid);
        }
    }
    sampler_.watch(std::move(pids), round_->keeps_sampling);
}

// Returns the speed of the slowest rank: the product of its GPU's utilisation and, for a native rank, its steps per
// second and its share of the time outside the library's waits, as far as these are known.
std::optional<double> PaceWatch::read_speed(std::vector<wire::RankStatus>& ranks) {
    std::optional<double> slowest;
    for (wire::RankStatus& rank : ranks) {
        std::optional<double> speed = round_->gpus.busy_percent(rank.local_rank);
        if (!round_->interpreters.contains(rank.local_rank)) {
            describe(rank, kTimedWaitsSpan / 3, 0);
        }
        if (round_->keeps_sampling && rank.profile) {
            const double working = 1 - static_cast<double>(rank.profile->waiting) / rank.profile->samples;
            speed = speed.value_or(1) * working * rank.steps_per_second.value_or(1);
        }
        slowest = speed ? std::min(*speed, slowest.value_or(*speed)) : slowest;
    }
    return slowest;
}

// A native rank's stack cannot be read without stopping it. Its profile is made up from the times of the library's
// waits instead, as if a sample had been taken every 10 ms.
void PaceWatch::describe(wire::RankStatus& rank, Duration window, std::size_t stack_bytes) {
    constexpr Duration kSample = std::chrono::milliseconds(10);
    const wire::ProgressPage* const page = parts_.channel.page(rank.local_rank);
    if (page != nullptr) {
        rank.sections = wire::read_section_times(*page, page_clock());
        if (page->open[0] != 0) {
            rank.heartbeats = static_cast<std::int64_t>(page->sections[0].count + 1);
        }
        rank.steps_per_second = wire::read_steps_per_second(*page, page_clock());
    }
    if (const auto python = round_->interpreters.find(rank.local_rank); python != round_->interpreters.end()) {
        rank.profile = sampler_.profile(python->second, window, stack_bytes);
    } else if (page != nullptr) {
        const std::chrono::microseconds waited(std::min<std::uint64_t>(page->waited, INT64_MAX / 1000));
        const TimedWaits last{os::now(), waited, time_in_sections_off_step(rank.sections)};
        std::deque<TimedWaits>& readings = round_->timed_waits[rank.local_rank];
        std::erase_if(readings, [&last](const TimedWaits& old) { return last.at - old.at > kTimedWaitsSpan; });
        readings.push_back(last);
        const TimedWaits& first =
            *std::ranges::lower_bound(readings, last.at - window - kPaceReadingInterval / 2, {}, &TimedWaits::at);
        const Duration span = last.at - first.at;
        const auto count = [span, kSample](Duration time) {
            return static_cast<int>(std::clamp(time, Duration::zero(), span) / kSample);
        };
        if (count(span) > 0) {
            // Waits within an evaluation or a save must not count twice.
            const Duration off_step = last.off_step - first.off_step;
            rank.profile = {.samples = count(span),
                            .with_stack = count(span),
                            .waiting = count(last.waited - first.waited - off_step),
                            .sampled_for = span,
                            .off_step = count(off_step)};
        }
    }
    add_gpu_use(rank);
}

void PaceWatch::add_gpu_use(wire::RankStatus& rank) const {
    if (round_ && rank.profile) {
        rank.profile->gpu_percent = round_->gpus.busy_percent(rank.local_rank);
    }
}

void PaceWatch::complete(std::vector<wire::RankStatus>& ranks, const control::ReportRanks& order) {
    if (!round_ || !order.window) {
        return;
    }
    if (order.stack_bytes == 0) {
        if (os::now() >= round_->checked_until) {  // Otherwise the same check goes on.
            round_->suspicion.on_check(os::now());
        }
        round_->checked_until = os::now() + *order.window + kPaceReadingInterval;
        sampler_.sample(*order.window);
        return;
    }
    for (wire::RankStatus& rank : ranks) {
        if (rank.is_alive()) {
            describe(rank, *order.window, order.stack_bytes);
        }
    }
}

// The coordinator tests its own CPU budget too, because every node samples in a check.
void PaceWatch::check_job(std::uint64_t generation) {
    if (!check_.request() && core::unspent_cpu_time(sampler_.cpu_time(), os::now() - began_) > Duration::zero()) {
        check_.begin(generation);
        continue_check();
    }
}

void PaceWatch::continue_check() {
    const auto answered = [this](const wire::JobStatus& status) {
        for (const wire::FindingNote& finding : check_.on_answer(status, parts_.notes.findings())) {
            parts_.notes.report(finding);
        }
        continue_check();
    };
    if (const std::optional<core::PaceCheck::Request> request = check_.request()) {
        next_request_.start(request->delay, [this, request, answered] { parts_.ask_all_nodes(*request, answered); });
    }
}

}  // namespace ddl::run
