#include "core/rounds/hang_alarm.hpp"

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
constexpr Duration kLongLimit = std::chrono::minutes(30);

std::string what_to_do(const Job& job, const HangVerdict& verdict, std::optional<Instant> end_at,
                       const HangAlarm::History& history) {
    if (history.have_scripts_ended) {
        return "all scripts have ended, and only a thread or an exit handler is left; " +
               (end_at ? "--hang-timeout=auto ends the job in " + whole_seconds(*end_at - job.now)
                       : "end the job with `ddlaunch stop`");
    }
    if (end_at) {
        return "--hang-timeout=auto ends the round in " + whole_seconds(*end_at - job.now);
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
    const Duration silent_for = verdict.silent_for.value_or(Duration::max());
    if (silent_for < std::min(verdict.idle_for / 2, terms.hang_timeout)) {
        return "--hang-timeout does not end the round while a worker keeps printing; use --hang-timeout=auto," + limit +
               "s";
    }
    return "--hang-timeout ends the round after " + limit + " s without output";
}

}  // namespace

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

void HangAlarm::note_verdict(Job& job, const JobExamined& examined) {
    verdict_ = examined.verdict;
    if (verdict_.state == JobWork::kInDebugger) {
        limits_from_ = job.now;
    } else {
        has_told_of_debugger_ = false;
    }
    if (verdict_.idle_for < kHungAfter) {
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
    std::optional<Instant> end_at;
    if (job.settings.terms.auto_hang_timeout) {
        const std::optional<Instant> of_deadlock = end_of_deadlock(job.now);
        end_at = earliest({of_deadlock, end_of_open_wait(history, job.now)});
        if (examined.was_inspected && end_at && *end_at <= job.now) {
            return ending(of_deadlock && *of_deadlock <= job.now, job.now);
        }
    }
    if (examined.was_inspected) {
        tell_what_is_due(job, end_at, history);
    }
    plan_next_examination(end_at, job.now);
    return std::nullopt;
}

std::optional<Instant> HangAlarm::end_of_deadlock(Instant now) const {
    if (!deadlock_) {
        return std::nullopt;
    }
    return std::max(std::max(now - verdict_.idle_for, limits_from_) + kEndDeadlockAfter, deadlock_->confirm_at);
}

// Returns when --hang-timeout=auto ends a wait that is not a proven deadlock. A pause gets the long limit if a rank has
// worked during it. Work in its first seconds does not count, because that is only the rest of the rank's last step.
std::optional<Instant> HangAlarm::end_of_open_wait(const History& history, Instant now) const {
    const Instant idle_since = now - verdict_.idle_for;
    if (pause_) {
        const bool has_worked = verdict_.lacks_answers || idle_since > pause_->since + kTellOfPauseAfter;
        return std::max(pause_->since, limits_from_) +
               (has_worked ? std::max(pause_->limit, kLongLimit) : pause_->limit);
    }
    if (history.has_steps || !is_hung()) {
        return std::nullopt;
    }
    return std::max(idle_since, limits_from_) + std::max({kLongLimit, verdict_.section_limit, 2 * history.ended_pause});
}

HangAlarm::Ending HangAlarm::ending(bool is_proven, Instant now) const {
    const std::optional<wire::Standstill> pause = standstill(now);
    if (pause && !is_proven) {
        return {wire::standstill_text(*pause), pause->lasted};
    }
    const std::string why = "nothing has worked for " + whole_seconds(verdict_.idle_for) + ", and " + verdict_.summary;
    return {why, pause ? pause->lasted : verdict_.idle_for, is_proven};
}

void HangAlarm::tell_what_is_due(Job& job, std::optional<Instant> end_at, const History& history) {
    const bool is_look_due = verdict_.idle_for >= kHungAfter && job.now >= next_look_at_;
    const bool is_pause_due = pause_ && take_if_due(pause_->tell_at, job.now);
    if (is_look_due) {
        constexpr Duration kLongestInterval = std::chrono::days(1);
        next_look_at_ = job.now + std::min(verdict_.idle_for, is_hung() ? kLongestInterval : kLongLimit / 3);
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
             verdict_.outlook + "; " + what_to_do(job, verdict_, end_at, history));
    } else if (const std::optional<wire::Standstill> pause = standstill(job.now); is_pause_due && !hung_since_) {
        pause_->was_told = true;
        job.stall = Stall{pause_->since, job.now, false, verdict_.summary, verdict_.places};
        tell(job, wire::standstill_text(*pause), pause->are_working ? "" : what_to_do(job, verdict_, end_at, history));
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
