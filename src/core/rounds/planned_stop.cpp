#include "core/rounds/planned_stop.hpp"

#include <algorithm>
#include <array>
#include <csignal>
#include <utility>

#include "base/text.hpp"
#include "core/agent/agent_context.hpp"
#include "core/agent/last_words.hpp"
#include "core/agent/stop_signals.hpp"
#include "core/deadline.hpp"
#include "core/notice.hpp"
#include "core/rounds/restart_policy.hpp"

namespace ddl::core {
namespace {

// A shell around the program turns a crash into an exit code.
bool has_chosen_its_code(const wire::Death& death) {
    constexpr std::array kCrashes{SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT, SIGKILL};
    return death.kind == wire::DeathKind::kExited && !death.lingers &&
           std::ranges::count(kCrashes, death.status - kExitSignalBase) == 0;
}

// Whether the rank has died only because another process had gone.
bool has_lost_its_connection(const wire::Death& death) {
    const bool has_error = last_words(death).kind == Words::kOwnError;  // The report must show a failed save.
    return only_survived(death) || (has_lost_a_peer(death) && !has_error) || has_lost_a_loader(death.stderr_tail) ||
           exit_code_of(death) == kExitSignalBase + SIGPIPE;
}

// Whether the rank has ended without an answer of its own to the signal.
bool was_cut_short(const wire::Death& death, int signal) {
    return death.told_to_end || death.kind == wire::DeathKind::kHung || death.kind == wire::DeathKind::kNodeLost ||
           (death.kind == wire::DeathKind::kSignalled && (death.status == signal || death.status == SIGTERM));
}

bool shows_a_fault(const wire::Death& death) {
    return !has_chosen_its_code(death) || last_words(death).kind != Words::kNoError || !failed_gpu_call(death).empty();
}

}  // namespace

void PlannedStop::on_signal(Job& job, const wire::AdvanceSignal& report) {
    if (!is_under_way_) {
        has_told_members_ = has_told_members_ && report.signal == signal_ && awaits_answer(job.now);
        signal_ = report.signal;
        signalled_at_ = job.now;
    }
    is_stop_signal_ = is_stop_signal_ || report.is_stop;
    if (report.is_stop) {
        begin(job);
    }
}

bool PlannedStop::awaits_answer(Instant now) const {
    return signalled_at_ && now - *signalled_at_ <= kTimeToAnswerSignal;
}

void PlannedStop::on_success(Job& job) {
    if (awaits_answer(job.now) && !has_told_members_) {
        tell_members(job);
    }
}

// The report of a crash may come after those of the exits that it has caused, because its stack is read first.
bool PlannedStop::on_death(Job& job, const wire::Death& death) {
    if (is_stop_signal_ || (!is_under_way_ && !awaits_answer(job.now))) {
        return is_under_way_;
    }
    const Instant at = job.now - std::clamp<Duration>(death.age, Duration::zero(), std::chrono::hours(24));
    if (has_lost_its_connection(death)) {
        begin(job);
    } else if (has_chosen_its_code(death)) {
        first_exit_at_ = earliest({first_exit_at_, at});
        begin(job);
    } else {
        const Duration lag = exit_code_of(death) == kExitSignalBase + SIGABRT ? Duration::zero() : kSuddenDeathLag;
        is_under_way_ = first_exit_at_ && *first_exit_at_ <= at - lag;
    }
    return is_under_way_;
}

// SIGTERM is how Slurm ends any job, and the job's last line is enough for that.
void PlannedStop::begin(Job& job) {
    if (std::exchange(is_under_way_, true)) {
        return;
    }
    tell_members(job);
    if (signal_ != SIGTERM) {
        job.notify_all(as_notice({.what = "the program is stopping after " + signal_name(signal_),
                                  .outcome = "its ranks have time to save, and nothing restarts",
                                  .remedy = is_stop_signal_ ? kHowToKill : ""}));
    }
}

void PlannedStop::tell_members(Job& job) {
    has_told_members_ = true;
    for (const PeerId id : job.roster.members()) {
        job.send(id, wire::AdvanceSignal{job.generation, signal_, is_under_way_});
    }
}

// Like srun, this takes the highest code. A lost connection counts only if all other ranks have exited with 0.
wire::JobOver PlannedStop::verdict(const std::vector<wire::Death>& deaths) const {
    wire::JobOver over = launcher_verdict(kExitStopped, "the program was stopped by " + signal_name(signal_));
    int own_code = 0;
    int code_of_survivors = 0;
    bool is_cut_short = false;
    for (const wire::Death& death : deaths) {
        if (was_cut_short(death, signal_)) {
            is_cut_short = true;
        } else if (has_lost_its_connection(death)) {
            code_of_survivors = std::max(code_of_survivors, exit_code_of(death));
        } else {
            own_code = std::max(own_code, exit_code_of(death));
            if (shows_a_fault(death)) {
                over.deaths.push_back(death);
            }
        }
    }
    if (own_code != 0 || !is_cut_short) {
        over.program_code = own_code != 0 ? own_code : code_of_survivors;
    }
    if (const auto late = std::ranges::find(deaths, wire::DeathKind::kHung, &wire::Death::kind); late != deaths.end()) {
        const std::string who = late->rank < 0 ? "it" : "rank " + std::to_string(late->rank) + " on " + late->node;
        set_reason(over, {.what = over.why + ", but " + who + " did not end in time",
                          .remedy = "--shutdown-timeout sets the time for saving"});
    }
    return over;
}

}  // namespace ddl::core
