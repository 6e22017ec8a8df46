#include "core/hangs/round_standstill.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "base/text.hpp"

namespace ddl::core {
namespace {

Duration plausible(Duration time) {
    return std::clamp<Duration>(time, Duration::zero(), std::chrono::days(365));
}

// Returns the Death that reports a hang of the whole job. It names no rank, because the stack traces that are taken
// next show better which rank is at fault.
wire::Death hang_of_the_job(std::string message, Duration learned_limit = {}) {
    wire::Death hang;
    hang.kind = wire::DeathKind::kHung;
    hang.status = SIGABRT;
    hang.hang_limit = learned_limit;
    hang.message = std::move(message);
    return hang;
}

}  // namespace

RoundStandstill::RoundStandstill(const Job& job) : output_at_(job.now) {
}

// Most jobs print on one rank only, so only the time during which all nodes were silent together counts. A node does
// not report that it prints again. Its silent span simply ends at its last report.
std::optional<wire::Death> RoundStandstill::on_silent(const Job& job, PeerId id, Duration lasted) {
    if (silent_until_.empty()) {
        for (const PeerId member : job.roster.members()) {
            note_silence_until(member, output_at_);
        }
    }
    output_at_ = std::max(output_at_, job.now - plausible(lasted));
    note_silence_until(id, job.now);
    const Duration limit = job.settings.terms.hang_timeout;
    if (limit <= Duration::zero() || common_silence(job) < limit) {
        return std::nullopt;
    }
    return hang_of_the_job("no worker printed anything for the --hang-timeout of " + decimal(seconds(limit)) + " s");
}

void RoundStandstill::note_silence_until(PeerId id, Instant until) {
    ends_.erase({std::exchange(silent_until_[id], until), id});
    ends_.emplace(until, id);
}

// Returns how long all working nodes have been silent together: from the job's latest output until the oldest of their
// last reports.
Duration RoundStandstill::common_silence(const Job& job) {
    const auto works = [&job](PeerId id) {
        return job.roster.contains(id) && job.roster.at(id).is_working();
    };
    while (!ends_.empty() && !works(ends_.begin()->second)) {
        ends_.erase(ends_.begin());
    }
    return ends_.empty() ? Duration::zero() : ends_.begin()->first - output_at_;
}

void RoundStandstill::on_finished(Job& job, Ledger& ledger, PeerId id) {
    output_at_ = job.now;
    on_pace(job, ledger, id, {});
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
    if (status(job.now) && (!stepping_.empty() || paused_.empty())) {
        ledger.end_standstill(job.now);
        alarm_.end_standstill(job, !stepping_.empty());
    }
    if (status(job.now)) {
        return;
    }
    stepped_at_ = std::max(stepped_at_, job.now - plausible(pace.since_step));
    longest_pause_ = std::max(longest_pause_, plausible(pace.longest_pause));
    ledger.note_steps();
    if (stepping_.empty() && !paused_.empty()) {
        ledger.begin_standstill(job.now - stepped_at_, job.now);
        alarm_.begin_standstill({stepped_at_, longest_pause_, allowed_}, job.now);
    }
}

std::optional<wire::Death> RoundStandstill::on_examined(Job& job, Ledger& ledger, const JobExamined& examined,
                                                        bool have_scripts_ended) {
    const std::optional<HangAlarm::Ending> ending =
        alarm_.on_verdict(job, examined, {ledger.record(job.now).hang_limits, have_scripts_ended});
    // A standstill of the steps is booked already. A program that reports no steps loses time only by a hang.
    if (!status(job.now) && job.stall) {
        ledger.begin_standstill(job.now - job.stall->since, job.now);
    } else if (!status(job.now)) {
        ledger.end_standstill(job.now);
    }
    if (!ending) {
        return std::nullopt;
    }
    ledger.set_hang_limits(ending->limits);
    if (!status(job.now)) {  // A standstill is booked already.
        ledger.note_stall(ending->lasted, job.now);
    }
    return hang_of_the_job("--hang-timeout=auto: " + ending->why, ending->lasted);
}

}  // namespace ddl::core
