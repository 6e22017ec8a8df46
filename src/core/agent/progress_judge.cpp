#include "core/agent/progress_judge.hpp"

#include <array>
#include <cstdio>
#include <utility>

#include "base/text.hpp"
#include "core/deadline.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;

Duration learned_limit(Duration usual_pause, Duration shortest) {
    return std::max(shortest, 3 * usual_pause);
}

// Returns zero if the section has no limit, or has not learned one yet.
Duration section_limit(const wire::OpenSection& section) {
    constexpr std::size_t kEnoughTimes = 20;
    if (!section.learns || section.times.size() < kEnoughTimes) {
        return milliseconds(section.limit);
    }
    std::vector<std::uint32_t> times = section.times;
    const auto percentile = times.begin() + (std::ssize(times) * 99 + 99) / 100 - 1;
    std::ranges::nth_element(times, percentile);
    return learned_limit(milliseconds(*percentile), milliseconds(wire::kShortestLearnedLimit));
}

std::string overdue_text(const wire::OpenSection& section, Duration lasted, Duration limit) {
    std::array<char, 32> spent{};
    std::snprintf(spent.data(), spent.size(), "%.1f s", ddl::seconds(lasted));
    const std::string where = section.name.empty() ? "without a heartbeat" : "in section '" + section.name + "'";
    return where + " for " + spent.data() + ", " + (section.learns ? "learned limit " : "limit ") +
           decimal(ddl::seconds(limit)) + " s";
}

}  // namespace

// Records a sign of progress, which ends the current pause. If `is_usual` is false, this pause is forgotten when the
// next sign arrives.
void ProgressJudge::Pauses::end(Instant now, bool is_usual) {
    if (std::exchange(is_last_usual, is_usual)) {
        remembered = longest();
    }
    if (signs++ == 0) {
        first_sign = since = now;
    }
    last = now - std::exchange(since, now);
}

void ProgressJudge::begin_round(const StepCounts& kept, Instant now) {
    round_ = {.steps = {now, round_.steps.remembered}, .output_at = now};
    round_.began = round_.limits_from = round_.looked_at = round_.next_look = round_.dense_from = now;
    static_cast<void>(look({}, now));  // Sets next_look. Passing `kept` would count old steps as new ones.
    round_.at_start = round_.seen = kept;
    if (!kept.empty()) {
        look_by(now + interval(now));
    }
}

void ProgressJudge::restart_limits(Instant now) {
    round_.limits_from = now;
}

void ProgressJudge::set_paused(bool paused, Instant now) {
    is_paused_ = paused;
    restart_limits(now);
}

void ProgressJudge::on_output(Instant at) {
    round_.output_at = std::max(round_.output_at, at);
}

ProgressNews ProgressJudge::look(const NodeProgress& node, Instant now) {
    const bool was_suspended = is_paused_ || now - round_.next_look > kSuspension;
    if (was_suspended) {
        restart_limits(now);
    }
    if (was_suspended || std::ranges::any_of(node.counts, [](const auto& one) { return one.second.is_told_to_save; })) {
        round_.steps.since += now - round_.looked_at;
    }
    round_.next_look = now + std::chrono::minutes(1);
    ProgressNews news;
    news.pace = judge_steps(node, now);
    news.silent = judge_timeout(now);
    if (!is_paused_) {
        for (const PageSections& page : node.pages) {
            judge_sections(node, page, now, news);
        }
    }
    round_.looked_at = now;
    return news;
}

void ProgressJudge::look_by(Instant time) {
    round_.next_look = std::min(round_.next_look, time);
}

// Updates the step counts. Returns whether any worker has begun a step or a section since the last check.
bool ProgressJudge::count_steps(const NodeProgress& node, Instant now) {
    constexpr std::uint64_t kCompilingSteps = 2;  // A round's first steps may compile, and so take longer.
    const std::uint64_t steps_before = round_.step_count;
    bool advanced = false;
    for (const auto& [pid, count] : node.counts) {
        const wire::StepCount& before = round_.seen[pid];
        advanced = advanced || count.asked != before.asked || count.begun > before.begun;
        const std::uint64_t earlier = round_.at_start.contains(pid) ? round_.at_start.at(pid).repeats : 0;
        const std::uint64_t repeats = count.repeats - std::min(count.repeats, earlier);
        round_.step_count = std::max({round_.step_count, repeats, count.numbered.value_or(0)});
        round_.has_numbers = round_.has_numbers || count.numbered;
    }
    round_.seen = node.counts;
    if (!advanced) {
        return false;
    }
    round_.steps.end(now, steps_before >= kCompilingSteps);
    if (round_.steps.signs == 1) {  // The first step has begun some time before this look.
        round_.steps.first_sign = std::max(round_.looked_at, now - interval(now));
    }
    if (!round_.steps.is_last_usual) {
        round_.dense_from = now;
    } else if (!round_.pace.is_paused) {
        round_.usual_time += round_.steps.last;
        round_.usual_steps += round_.step_count - steps_before;
    }
    return true;
}

std::optional<wire::StepPace> ProgressJudge::judge_steps(const NodeProgress& node, Instant now) {
    const bool advanced = count_steps(node, now);
    expects_steps_ = expects_steps_ || has_steps();
    if (expects_steps_ || !node.counts.empty()) {
        look_by(now + interval(now));
    }
    // Allow much longer pauses during a round's first steps, which may load data and compile code.
    const Duration shortest = is_past_first_steps() ? std::chrono::seconds(5) : std::chrono::minutes(10);
    wire::StepPace pace{.since_step = now - round_.steps.since, .longest_pause = round_.steps.longest()};
    pace.is_paused = (round_.pace.is_paused && !advanced) ||
                     (expects_steps_ && pace.since_step >= learned_limit(pace.longest_pause, shortest));
    bool has_reporter = false;
    for (const auto& [pid, count] : node.counts) {
        has_reporter = has_reporter || (!count.has_finished && (count.asked != 0 || count.begun != 0));
        pace.allowed = std::max<Duration>(pace.allowed, milliseconds(count.section_limit));
    }
    pace.is_reporting = round_.steps.signs > 0 ? has_reporter && (has_steps() || pace.is_paused) : pace.is_paused;
    const wire::StepPace old = std::exchange(round_.pace, pace);
    const bool is_news =
        old.is_reporting != pace.is_reporting || (pace.is_reporting && old.is_paused != pace.is_paused);
    return is_news ? std::optional(pace) : std::nullopt;
}

void ProgressJudge::judge_sections(const NodeProgress& node, const PageSections& page, Instant now,
                                   ProgressNews& news) {
    // A suspended process is reported as hung as soon as it exceeds its limit. A running process is reported this much
    // later, because it may only be waiting for a suspended one.
    constexpr Duration kBenefitOfDoubt = milliseconds(400);
    // Check again within the shortest limit, because a worker does not notify the agent when it opens a section.
    if (page.sections.shortest_limit != 0) {
        look_by(now + milliseconds(page.sections.shortest_limit));
    }
    // Check the innermost section first, because it locates a hang most precisely.
    for (auto section = page.sections.open.rbegin(); section != page.sections.open.rend(); ++section) {
        const Duration limit = section_limit(*section);
        if (limit == Duration::zero() || round_.hung_ranks.contains(page.local_rank)) {
            continue;
        }
        const Duration open_for = milliseconds(node.page_time - std::min(section->since, node.page_time));
        const Duration lasted = std::min(open_for, now - round_.limits_from);
        if (lasted < limit) {
            look_by(now + limit - lasted);
        } else if (const bool stopped = node.is_stopped(page.pid); !stopped && lasted < limit + kBenefitOfDoubt) {
            look_by(now + limit + kBenefitOfDoubt - lasted);
        } else {
            round_.hung_ranks.insert(page.local_rank);
            news.hung.push_back(
                {page.local_rank, overdue_text(*section, lasted, limit), lasted - limit, stopped, limit});
            news.hung_threads[page.pid] = section->thread;
        }
    }
}

// Returns a report if the workers have printed nothing for --hang-timeout. The report is repeated after each further
// tenth of that time, so that the coordinator can tell whether all nodes are silent at once.
std::optional<WorkersSilent> ProgressJudge::judge_timeout(Instant now) {
    if (hang_timeout_ <= Duration::zero()) {
        return std::nullopt;
    }
    const Instant since = std::max(round_.output_at, round_.limits_from);
    round_.timeout_at = std::max(round_.timeout_at, since + hang_timeout_);
    const bool is_due = now >= round_.timeout_at;
    if (is_due) {
        round_.timeout_at = now + std::clamp<Duration>(hang_timeout_ / 10, milliseconds(100), std::chrono::seconds(10));
    }
    look_by(round_.timeout_at);
    return is_due ? std::optional(WorkersSilent{now - since}) : std::nullopt;
}

bool ProgressJudge::is_past_first_steps() const {
    constexpr std::uint64_t kFirstSteps = 5;
    return round_.step_count >= kFirstSteps;
}

// Whether the workers are known to report steps. Unnumbered steps count only once there are several, because a few
// sections may belong to the program's start-up.
bool ProgressJudge::has_steps() const {
    return round_.steps.signs > 0 && (round_.has_numbers || is_past_first_steps());
}

Duration ProgressJudge::step_time() const {
    return round_.usual_time / static_cast<std::int64_t>(std::clamp<std::uint64_t>(round_.usual_steps, 1, INT64_MAX));
}

// One step's time is subtracted, because a program may report a step only when it is done. The result is never zero,
// because callers take zero to mean that the workers never started.
std::optional<Duration> ProgressJudge::start_time() const {
    if (!has_steps()) {
        return std::nullopt;
    }
    return std::max(round_.steps.first_sign - round_.began - step_time(), Duration(1));
}

std::optional<Duration> ProgressJudge::overdue(Instant now) const {
    if (!has_steps()) {
        return std::nullopt;
    }
    return std::max(now - round_.steps.since - step_time() - interval(now), Duration::zero());
}

// Returns the time between two checks for new steps. It is a fiftieth of the time since `dense_from`, which limits the
// error in the job's time accounting to 2 %. Since the interval grows, workers that never report a step cause only a
// few hundred checks in all.
Duration ProgressJudge::interval(Instant now) const {
    const Duration share = std::max<Duration>((now - round_.dense_from) / 50, std::chrono::milliseconds(50));
    return expects_steps_ ? std::min<Duration>(share, std::chrono::seconds(1)) : share;
}

}  // namespace ddl::core
