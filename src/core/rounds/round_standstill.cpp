#include "core/rounds/round_standstill.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "core/deadline.hpp"

namespace ddl::core {
namespace {

using std::chrono::minutes;

constexpr Duration kWarnAfter = std::chrono::seconds(20);

// The first evaluation or save has no precedent, but seldom takes longer than the training before it. If the last
// limit has ended one all the same, the job pauses at that step again.
Duration automatic_limit(const wire::JobRecord& record, Duration longest_pause, std::optional<std::int64_t> step) {
    constexpr int kTimesTheLongestPause = 5;
    const bool is_further = step && record.ended_step && *step > *record.ended_step;
    return std::max({std::clamp<Duration>(record.account.training, minutes(2), minutes(10)),
                     kTimesTheLongestPause * longest_pause, is_further ? Duration::zero() : 2 * record.ended_pause});
}

Duration plausible(Duration time) {
    return std::clamp<Duration>(time, Duration::zero(), std::chrono::days(365));
}

}  // namespace

RoundStandstill::RoundStandstill(const Job& job) {
    if (job.settings.terms.auto_hang_timeout) {
        steps_due_at_ = job.now + minutes(10);
    }
}

void RoundStandstill::on_pace(Job& job, Ledger& ledger, PeerId id, const wire::StepPace& pace) {
    const bool was_known = stepping_.erase(id) + paused_.erase(id) > 0;
    if (!was_known && !pace.is_reporting) {
        return;
    }
    if (paused_.empty()) {
        allowed_ = Duration::zero();
    }
    if (pace.is_reporting) {
        (pace.is_paused ? paused_ : stepping_).insert(id);
        allowed_ = pace.is_paused ? std::max(allowed_, plausible(pace.allowed)) : allowed_;
    }
    if (current_ && (!stepping_.empty() || paused_.empty())) {
        end(job, ledger);
    }
    if (!current_) {
        stepped_at_ = std::max(stepped_at_, job.now - plausible(pace.since_step));
        longest_pause_ = std::max(longest_pause_, plausible(pace.longest_pause));
        step_ = std::max(step_, pace.step);
        ledger.note_steps();
        if (stepping_.empty() && !paused_.empty()) {
            begin(job, ledger);
        }
    }
}

void RoundStandstill::begin(const Job& job, Ledger& ledger) {
    ledger.begin_standstill(job.now - stepped_at_, job.now);
    current_ = Current{.look_at = std::max(stepped_at_ + kWarnAfter, job.now)};
    if (job.settings.terms.auto_hang_timeout) {
        const Duration limit = std::max(allowed_, automatic_limit(ledger.record(job.now), longest_pause_, step_));
        current_->end_at = std::max(stepped_at_ + limit, job.now);
    }
}

void RoundStandstill::end(Job& job, Ledger& ledger) {
    ledger.end_standstill(job.now);
    if (current_ && current_->was_said && !stepping_.empty()) {
        job.news.push_back({wire::EventKind::kStandstillOver,
                            "the job makes steps again after " + whole_seconds(job.now - stepped_at_)});
        job.notify_all(job.news.back().text);
    }
    current_.reset();
}

void RoundStandstill::on_stuck_ranks(Job& job, const std::vector<int>& ranks, bool have_exited) {
    if (!current_ || !std::exchange(current_->awaits_ranks, false)) {
        return;
    }
    current_->was_said = true;
    current_->ranks = ranks;
    current_->have_exited = have_exited;
    const std::string advice =
        current_->end_at ? "--hang-timeout=auto ends the round in " + whole_seconds(*current_->end_at - job.now)
                         : "see `ddlaunch status --stacks`";
    job.news.push_back({wire::EventKind::kStandstill,
                        wire::standstill_text({job.now - stepped_at_, longest_pause_, ranks, have_exited}), "",
                        ranks.empty() ? std::nullopt : std::optional(ranks.front())});
    job.notify_all(job.news.back().text + "; " + advice, true);
}

std::optional<wire::Death> RoundStandstill::on_time(Job& job, Ledger& ledger) {
    if (take_if_due(steps_due_at_, job.now) && !ledger.record(job.now).account.steps_reported) {
        job.notify_all("--hang-timeout=auto has no effect until the program reports steps through the library", true);
    }
    if (!current_) {
        return std::nullopt;
    }
    if (take_if_due(current_->look_at, job.now)) {
        current_->awaits_ranks = true;
        job.emit(FindStuckRanks{});
    }
    if (job.now - current_->end_at.value_or(job.now) > kSuspension) {  // the workers need time to go on
        current_->end_at = job.now + kWarnAfter;
    }
    if (!take_if_due(current_->end_at, job.now)) {
        return std::nullopt;
    }
    wire::Death hang;  // of no rank: the stacks that are taken now tell more
    hang.kind = wire::DeathKind::kHung;
    hang.status = SIGABRT;
    hang.hang_limit = job.now - stepped_at_;
    hang.message = "--hang-timeout=auto: " +
                   wire::standstill_text({hang.hang_limit, longest_pause_, current_->ranks, current_->have_exited});
    ledger.note_ended_pause(hang.hang_limit, step_);
    return hang;
}

std::optional<Instant> RoundStandstill::next_deadline() const {
    return current_ ? earliest({steps_due_at_, current_->look_at, current_->end_at}) : steps_due_at_;
}

std::optional<wire::Standstill> RoundStandstill::status(Instant now) const {
    return current_ ? std::optional(
                          wire::Standstill{now - stepped_at_, longest_pause_, current_->ranks, current_->have_exited})
                    : std::nullopt;
}

}  // namespace ddl::core
