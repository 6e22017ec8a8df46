#include "core/rounds/round_standstill.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "base/text.hpp"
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

// The hang names no rank, because the stacks that are taken next tell more.
wire::Death hang_of_the_job(std::string message, Duration learned_limit = {}) {
    wire::Death hang;
    hang.kind = wire::DeathKind::kHung;
    hang.status = SIGABRT;
    hang.hang_limit = learned_limit;
    hang.message = std::move(message);
    return hang;
}

}  // namespace

RoundStandstill::RoundStandstill(const Job& job) : opened_at_(job.now) {
}

// Most jobs write on one rank only, so it counts for how long all nodes were silent at the same time. A node that has
// written since is known by its report growing old.
std::optional<wire::Death> RoundStandstill::on_silent(const Job& job, PeerId id, Duration lasted) {
    if (silent_.empty()) {
        for (const PeerId member : job.roster.members()) {
            note_span(member, {opened_at_, opened_at_});
        }
    }
    note_span(id, {job.now - std::clamp(lasted, Duration::zero(), job.now - opened_at_), job.now});
    const Span common = common_span(job);
    const Duration limit = job.settings.terms.hang_timeout;
    if (limit <= Duration::zero() || common.until - common.since < limit) {
        return std::nullopt;
    }
    return hang_of_the_job("no worker printed anything for the --hang-timeout of " + decimal(seconds(limit)) + " s");
}

void RoundStandstill::note_span(PeerId id, Span span) {
    const Span before = std::exchange(silent_[id], span);
    beginnings_.erase({before.since, id});
    beginnings_.emplace(span.since, id);
    ends_.erase({before.until, id});
    ends_.emplace(span.until, id);
}

// Returns the time during which all working nodes were silent together.
RoundStandstill::Span RoundStandstill::common_span(const Job& job) {
    const auto works = [&job](PeerId id) {
        return job.roster.contains(id) && job.roster.at(id).is_working();
    };
    while (!beginnings_.empty() && !works(beginnings_.rbegin()->second)) {
        beginnings_.erase(std::prev(beginnings_.end()));
    }
    while (!ends_.empty() && !works(ends_.begin()->second)) {
        ends_.erase(ends_.begin());
    }
    return ends_.empty() ? Span{} : Span{beginnings_.rbegin()->first, ends_.begin()->first};
}

// Where all nodes write they fall silent together, and one line names them.
void RoundStandstill::on_quiet(Job& job, PeerId id, const wire::Quiet& quiet) {
    constexpr Duration kOthersFallSilent = std::chrono::seconds(2);
    if (!quiet.over) {
        if (quiet_.empty()) {
            quiet_since_ = job.now - quiet.lasted;
            usual_pause_ = std::max<Duration>(quiet.usual, std::chrono::seconds(1));
            warn_of_silence_at_ = job.now + (job.roster.members().size() > 1 ? kOthersFallSilent : Duration::zero());
        }
        quiet_.insert(id);
    } else if (quiet_.erase(id) > 0 && quiet_.empty()) {
        const bool was_said = !std::exchange(warn_of_silence_at_, std::nullopt);
        if (was_said) {
            job.notify_all("worker output resumed after " + whole_seconds(job.now - quiet_since_));
        }
    }
}

// Steps outrank output: either they advance, or their standstill gets a warning of its own.
void RoundStandstill::warn_of_silence(Job& job) {
    const bool has_steps = !stepping_.empty() || !paused_.empty();
    std::erase_if(quiet_, [&job, has_steps](PeerId id) { return has_steps || !job.roster.contains(id); });
    if (!quiet_.empty()) {
        job.notify_all("no output from " + job.names_of({quiet_.begin(), quiet_.end()}) + " for " +
                           whole_seconds(job.now - quiet_since_) + "; the longest earlier pause was " +
                           whole_seconds(usual_pause_),
                       true);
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
    if (take_if_due(warn_of_silence_at_, job.now)) {
        warn_of_silence(job);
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
    const wire::Standstill still{job.now - stepped_at_, longest_pause_, current_->ranks, current_->have_exited};
    ledger.note_ended_pause(still.lasted, step_);
    return hang_of_the_job("--hang-timeout=auto: " + wire::standstill_text(still), still.lasted);
}

std::optional<Instant> RoundStandstill::next_deadline() const {
    return current_ ? earliest({warn_of_silence_at_, current_->look_at, current_->end_at}) : warn_of_silence_at_;
}

std::optional<wire::Standstill> RoundStandstill::status(Instant now) const {
    return current_ ? std::optional(
                          wire::Standstill{now - stepped_at_, longest_pause_, current_->ranks, current_->have_exited})
                    : std::nullopt;
}

}  // namespace ddl::core
