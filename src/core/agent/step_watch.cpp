#include "core/agent/step_watch.hpp"

#include <algorithm>
#include <utility>

#include "core/deadline.hpp"

namespace ddl::core {
namespace {

constexpr std::uint64_t kCompilingSteps = 2;  // of a round; their times say nothing about later ones
constexpr std::uint64_t kFirstSteps = 5;      // then there is a history
constexpr int kTimesTheLongestPause = 3;
constexpr Duration kShortestStandstill = std::chrono::seconds(5);
constexpr Duration kShortestStandstillAtStart = std::chrono::minutes(10);
constexpr Duration kAllowedAtStart = std::chrono::minutes(30);

}  // namespace

void StepWatch::begin_round(StepCounts kept, Instant now) {
    round_ = {kept, std::move(kept), now, now, now, now};
    if (expects_steps_ || !round_.seen.empty()) {
        round_.next_look = now + interval(now);
    }
}

std::optional<wire::StepPace> StepWatch::look(const StepCounts& counts, bool suspended, Instant now) {
    const bool is_saving = std::ranges::any_of(counts, [](const auto& one) { return one.second.is_told_to_save; });
    if (suspended || is_saving || now - round_.next_look.value_or(now) > kSuspension) {
        round_.advanced_at += now - round_.looked_at;
    }
    const std::uint64_t steps_before = round_.steps;
    const bool advanced = take(counts);
    if (advanced) {
        note_advance(steps_before, now);
    }
    expects_steps_ = expects_steps_ || has_steps();
    round_.looked_at = now;
    round_.next_look = expects_steps_ || !counts.empty() ? std::optional(now + interval(now)) : std::nullopt;
    return news(counts, advanced, now);
}

// True: some worker has begun a step or a section since the last look.
bool StepWatch::take(const StepCounts& counts) {
    const auto of = [](const StepCounts& all, int pid) {
        return all.contains(pid) ? all.at(pid) : wire::StepCount();
    };
    bool advanced = false;
    for (const auto& [pid, count] : counts) {
        const wire::StepCount before = of(round_.seen, pid);
        advanced = advanced || count.asked != before.asked || count.begun > before.begun;
        const std::uint64_t repeats = count.repeats - std::min(count.repeats, of(round_.at_start, pid).repeats);
        round_.steps = std::max({round_.steps, repeats, count.numbered.value_or(0)});
        round_.has_numbers = round_.has_numbers || count.numbered;
    }
    round_.seen = counts;
    return advanced;
}

void StepWatch::note_advance(std::uint64_t steps_before, Instant now) {
    const Duration lag = interval(now);
    if (round_.is_last_pause_usual) {
        longest_pause_ = std::max(longest_pause_, round_.last_pause);
    }
    round_.last_pause = round_.first_step_at ? now - round_.advanced_at : Duration::zero();
    round_.is_last_pause_usual = steps_before >= kCompilingSteps;
    if (!round_.is_last_pause_usual) {
        round_.dense_from = now;
    } else if (!round_.is_paused) {
        round_.usual_time += round_.last_pause;
        round_.usual_steps += round_.steps - steps_before;
    }
    round_.first_step_at = round_.first_step_at.value_or(std::max(round_.looked_at, now - lag));
    round_.advanced_at = now;
}

std::optional<wire::StepPace> StepWatch::news(const StepCounts& counts, bool advanced, Instant now) {
    const Duration longest = std::max(longest_pause_, round_.last_pause);
    const Duration shortest = is_past_first_steps() ? kShortestStandstill : kShortestStandstillAtStart;
    wire::StepPace pace{.since_step = now - round_.advanced_at, .longest_pause = longest};
    pace.is_paused = (round_.is_paused && !advanced) ||
                     (expects_steps_ && pace.since_step >= std::max(shortest, kTimesTheLongestPause * longest));
    pace.allowed = is_past_first_steps() ? Duration::zero() : kAllowedAtStart;
    bool has_reporter = false;
    for (const auto& [pid, count] : counts) {
        has_reporter = has_reporter || (!count.has_finished && (count.asked != 0 || count.begun != 0));
        pace.allowed = std::max<Duration>(pace.allowed, std::chrono::milliseconds(count.section_limit));
        pace.step = count.asked == 0 ? pace.step : static_cast<std::int64_t>(count.asked - 1);
    }
    pace.is_reporting = round_.first_step_at ? has_reporter && (has_steps() || pace.is_paused) : pace.is_paused;
    const bool was_reporting = std::exchange(round_.is_reporting, pace.is_reporting);
    const bool was_paused = std::exchange(round_.is_paused, pace.is_paused);
    const bool is_news = was_reporting != pace.is_reporting || (pace.is_reporting && was_paused != pace.is_paused);
    return is_news ? std::optional(pace) : std::nullopt;
}

bool StepWatch::is_past_first_steps() const {
    return round_.steps >= kFirstSteps;
}

// A few sections may only be those of a program's start.
bool StepWatch::has_steps() const {
    return round_.first_step_at && (round_.has_numbers || is_past_first_steps());
}

Duration StepWatch::step_time() const {
    return round_.usual_time / static_cast<std::int64_t>(std::clamp<std::uint64_t>(round_.usual_steps, 1, INT64_MAX));
}

// A program may report a step when it is done. Zero would mean that the workers have never started.
std::optional<Duration> StepWatch::start_time() const {
    if (!has_steps() || !round_.first_step_at) {
        return std::nullopt;
    }
    return std::max(*round_.first_step_at - round_.began - step_time(), Duration(1));
}

std::optional<Duration> StepWatch::overdue(Instant now) const {
    if (!has_steps()) {
        return std::nullopt;
    }
    return std::max(now - round_.advanced_at - step_time() - interval(now), Duration::zero());
}

// A fiftieth of the time so far keeps the account's error at 2 %. Workers that share their memory and never report a
// step cause some hundred looks in all.
Duration StepWatch::interval(Instant now) const {
    const Duration share = std::max<Duration>((now - round_.dense_from) / 50, std::chrono::milliseconds(50));
    return expects_steps_ ? std::min<Duration>(share, std::chrono::seconds(1)) : share;
}

}  // namespace ddl::core
