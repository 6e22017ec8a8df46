#include "core/hangs/hang_alarm.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "core/deadline.hpp"
#include "core/notice.hpp"

namespace ddl::core {
namespace {

constexpr Duration kTellOfPauseAfter = std::chrono::seconds(20);
constexpr Duration kEndDeadlockAfter = std::chrono::seconds(90);
constexpr Duration kConfirmDeadlockAfter = std::chrono::seconds(20);
constexpr Duration kCheckInterval = std::chrono::seconds(30);
constexpr Duration kIdleLimit = std::chrono::minutes(5);
constexpr Duration kLimitInDoubt = std::chrono::minutes(30);
constexpr int kTimesTheLongestPause = 5;

}  // namespace

std::string HangAlarm::what_to_do(const Job& job, std::optional<Instant> end_at, const History& history) const {
    if (history.have_scripts_ended) {
        return "all scripts have ended, and only a thread or an exit handler is left; " +
               (end_at ? "--hang-timeout=auto ends the job in " + whole_seconds(*end_at - job.now)
                       : "end the job with `ddlaunch stop`");
    }
    if (end_at) {
        return "--hang-timeout=auto ends the round in " + whole_seconds(*end_at - job.now) +
               (verdict_.has_steps || pause_ || deadlock_ ? "" : ", unless a worker prints something new");
    }
    const wire::JobConfig& terms = job.settings.terms;
    const std::string by_hand = "see `ddlaunch status --stacks`, and restart the workers with `ddlaunch restart`";
    if (terms.auto_hang_timeout) {
        return by_hand;
    }
    if (terms.hang_timeout <= Duration::zero()) {
        return by_hand + ", or let --hang-timeout=auto do that";
    }
    const std::string limit = decimal(seconds(terms.hang_timeout));
    const Duration silent_for = verdict_.silent_for.value_or(Duration::max());
    if (silent_for < std::min(verdict_.idle_for / 2, terms.hang_timeout)) {
        return "--hang-timeout does not end the round while a worker keeps printing; use --hang-timeout=auto," + limit +
               "s";
    }
    return "--hang-timeout ends the round after " + limit + " s without output";
}

void HangAlarm::begin_standstill(const StepPause& pause, Instant now) {
    pause_ = Pause{pause, std::max(pause.since + kTellOfPauseAfter, now)};
    inspect_at_ = earliest({inspect_at_, pause_->tell_at});
    if (!hung_since_) {
        verdict_.ranks.clear();
    }
}

// Ends the pause. A job that was idle may have no witness (the node that reports when work stops) any more, so this
// schedules a check, which appoints one.
void HangAlarm::end_standstill(Job& job, bool steps_go_on) {
    if (pause_ && steps_go_on) {
        note_end_of_idleness(job.now);
        if (pause_->was_told || hung_since_) {
            job.news.push_back({wire::EventKind::kStandstillOver,
                                "the job makes steps again after " + whole_seconds(job.now - pause_->since)});
            job.notify_all(job.news.back().text);
        }
        hung_since_.reset();
    }
    if (!hung_since_) {
        job.stall.reset();
    }
    pause_.reset();
    deadlock_.reset();
    inspect_at_.reset();
    if (verdict_.idle_for >= kHungAfter) {
        check_at_ = job.now + kRecentWork;
    }
}

bool HangAlarm::is_hung() const {
    return verdict_.is_idle() && verdict_.idle_for >= kHungAfter;
}

void HangAlarm::note_end_of_idleness(Instant end) {
    if (const std::optional<Instant> since = std::exchange(idle_since_, std::nullopt)) {
        longest_idle_ = std::max(longest_idle_, std::min<Duration>(end - *since, std::chrono::days(365)));
    }
}

void HangAlarm::note_verdict(Job& job, const JobExamined& examined) {
    const Instant worked_at = job.now - examined.verdict.idle_for;
    // A node that has not answered may have worked. If no rank has reported at all, `idle_for` is a year.
    const bool is_complete = !examined.verdict.lacks_answers && examined.verdict.idle_for < std::chrono::days(365);
    if (idle_since_ && worked_at > *idle_since_ + kRecentWork) {
        note_end_of_idleness(std::min(worked_at, *idle_since_ + verdict_.idle_for + kCheckInterval));
    }
    const bool had_steps = std::exchange(verdict_, examined.verdict).has_steps;
    verdict_.has_steps = verdict_.has_steps || had_steps;
    if (verdict_.state == JobWork::kInDebugger) {
        limits_from_ = job.now;
    } else {
        has_told_of_debugger_ = false;
    }
    if (verdict_.idle_for >= kHungAfter) {
        idle_since_ = is_complete ? std::max(worked_at, limits_from_) : idle_since_;
    } else {
        if (const std::optional<Instant> since = std::exchange(hung_since_, std::nullopt)) {
            job.news.push_back(
                {wire::EventKind::kStandstillOver,
                 "the job works again after about " + whole_seconds(job.now - verdict_.idle_for - *since)});
            job.notify_all(job.news.back().text);
            job.stall = pause_ ? std::optional(Stall{pause_->since}) : std::nullopt;
        }
        next_look_at_ = {};
        confirmation_delay_ = {};
    }
    if (verdict_.state != JobWork::kDeadlocked) {
        deadlock_.reset();
    } else if (examined.was_inspected && (!deadlock_ || deadlock_->digest != verdict_.digest)) {
        confirmation_delay_ = std::max(2 * confirmation_delay_, kConfirmDeadlockAfter);
        deadlock_ = Deadlock{verdict_.digest, job.now + confirmation_delay_};
    }
}

std::optional<HangAlarm::Ending> HangAlarm::on_verdict(Job& job, const JobExamined& examined, const History& history) {
    note_verdict(job, examined);
    job.extend_stall();
    const std::optional<End> end =
        job.settings.terms.auto_hang_timeout ? first_end(history.limits, job.now) : std::nullopt;
    if (examined.was_inspected && end && end->at <= job.now) {
        return ending(*end, history.limits, job.now);
    }
    const std::optional<Instant> end_at = end ? std::optional(end->at) : std::nullopt;
    if (examined.was_inspected) {
        tell_what_is_due(job, end_at, history);
    }
    plan_next_examination(end_at, job.now);
    return std::nullopt;
}

// Applies the limit that needs no proof of a deadlock. It counts from the last work, or from the last reported step if
// those steps have paused. Work in the first seconds of such a pause is only the rest of a rank's last step.
std::optional<HangAlarm::End> HangAlarm::end_by_limit(const wire::DoubledLimits& doubled, Instant now) const {
    if (!pause_ && !is_hung()) {
        return std::nullopt;
    }
    const Instant worked_at = now - verdict_.idle_for;
    const bool may_have_worked = pause_ && (verdict_.lacks_answers || verdict_.state == JobWork::kUnknown ||
                                            worked_at > pause_->since + kTellOfPauseAfter);
    const Duration longest_pause = std::max(longest_idle_, may_have_worked ? pause_->longest_before : Duration::zero());
    Duration limit = std::max({kIdleLimit, kTimesTheLongestPause * longest_pause, doubled.idle, doubled.deadlock});
    const bool is_in_doubt = may_have_worked || !verdict_.has_steps;
    if (is_in_doubt) {
        limit = std::max({limit, kLimitInDoubt, doubled.doubt});
    }
    const Instant sign_of_life = verdict_.has_steps ? worked_at : std::max(worked_at, now - verdict_.same_output_for);
    const Instant since = std::max(pause_ ? pause_->since : sign_of_life, limits_from_);
    return End{since + std::max(limit, pause_ ? pause_->allowed : verdict_.section_limit), limit,
               is_in_doubt ? &wire::DoubledLimits::doubt : &wire::DoubledLimits::idle};
}

std::optional<HangAlarm::End> HangAlarm::first_end(const wire::DoubledLimits& doubled, Instant now) const {
    const std::optional<End> end = end_by_limit(doubled, now);
    if (!deadlock_) {
        return end;
    }
    const Duration limit = std::max(kEndDeadlockAfter, doubled.deadlock);
    const Instant at = std::max(std::max(now - verdict_.idle_for, limits_from_) + limit, deadlock_->confirm_at);
    return end && end->at < at ? *end : End{at, limit, &wire::DoubledLimits::deadlock};
}

HangAlarm::Ending HangAlarm::ending(const End& end, wire::DoubledLimits doubled, Instant now) const {
    doubled.*end.doubled = 2 * end.limit;
    const std::optional<wire::Standstill> pause = standstill(now);
    if (pause && end.doubled != &wire::DoubledLimits::deadlock) {
        return {wire::standstill_text(*pause), pause->lasted, doubled};
    }
    const std::string why = "nothing has worked for " + whole_seconds(verdict_.idle_for) + ", and " + verdict_.summary;
    return {why, pause ? pause->lasted : verdict_.idle_for, doubled};
}

void HangAlarm::tell_what_is_due(Job& job, std::optional<Instant> end_at, const History& history) {
    const bool is_look_due = verdict_.idle_for >= kHungAfter && job.now >= next_look_at_;
    const bool is_pause_due = pause_ && take_if_due(pause_->tell_at, job.now);
    if (is_look_due) {
        constexpr Duration kLongestInterval = std::chrono::days(1);
        next_look_at_ = job.now + std::min(verdict_.idle_for, is_hung() ? kLongestInterval : kLimitInDoubt / 3);
    }
    if (verdict_.state == JobWork::kInDebugger) {
        if (!std::exchange(has_told_of_debugger_, true)) {
            job.notify_all(verdict_.summary + (end_at ? ", so --hang-timeout=auto waits" : ", so the job waits"));
        }
    } else if (is_hung() && (is_look_due || !hung_since_)) {
        hung_since_ = job.now - verdict_.idle_for;
        next_look_at_ = job.now + verdict_.idle_for;
        job.stall = Stall{*hung_since_, job.now, true, verdict_.summary, verdict_.places};
        tell(job, "the job has hung for " + whole_seconds(verdict_.idle_for) + ": " + verdict_.summary,
             verdict_.outlook + "; " + what_to_do(job, end_at, history));
    } else if (const std::optional<wire::Standstill> pause = standstill(job.now); is_pause_due && !hung_since_) {
        pause_->was_told = true;
        job.stall = Stall{pause_->since, job.now, false, verdict_.summary, verdict_.places};
        tell(job, wire::standstill_text(*pause), pause->are_working ? "" : what_to_do(job, end_at, history));
        if (!pause->are_working) {
            pause_->tell_at = pause_->since + std::max(2 * pause->lasted, kEndDeadlockAfter);
        }
    }
}

// Reports a finding to all nodes, as a warning if there is advice. The source locations go only to the console and not
// into the job's history, because any user may read the history.
void HangAlarm::tell(Job& job, const std::string& finding, const std::string& advice) const {
    const std::vector<int>& ranks = verdict_.ranks;
    job.news.push_back(
        {wire::EventKind::kStandstill, finding, "", ranks.empty() ? std::nullopt : std::optional(ranks.front())});
    job.notify_all(as_notice({.what = finding, .outcome = verdict_.places, .remedy = advice}, !advice.empty()));
}

// Schedules the next inspection and the next check. A job that has worked within the last minute needs no regular
// check, because one of its nodes, the witness, will report when the work stops.
void HangAlarm::plan_next_examination(std::optional<Instant> end_at, Instant now) {
    inspect_at_ = earliest({end_at, pause_ ? pause_->tell_at : std::nullopt});
    check_at_.reset();
    if (verdict_.idle_for >= kHungAfter) {
        inspect_at_ = earliest({inspect_at_, is_hung() && !hung_since_ ? now : next_look_at_});
        check_at_ = verdict_.state == JobWork::kUnknown ? std::nullopt : std::optional(now + kCheckInterval);
    }
    if (inspect_at_) {
        inspect_at_ = std::max(*inspect_at_, now);
    }
}

void HangAlarm::on_time(Job& job) {
    if (inspect_at_ &&
        job.now - *inspect_at_ > kSuspension) {  // This process was suspended, so let the workers resume first.
        inspect_at_ = job.now + kTellOfPauseAfter;
    }
    const bool inspects = take_if_due(inspect_at_, job.now);
    if (take_if_due(check_at_, job.now) || inspects) {
        job.emit(ExamineJob{inspects});
    }
}

std::optional<Instant> HangAlarm::next_deadline() const {
    return earliest({inspect_at_, check_at_});
}

std::optional<wire::Standstill> HangAlarm::standstill(Instant now) const {
    if (!pause_) {
        return std::nullopt;
    }
    return wire::Standstill{now - pause_->since, pause_->longest_before, verdict_.ranks, verdict_.have_exited,
                            verdict_.state == JobWork::kWorking};
}

}  // namespace ddl::core
