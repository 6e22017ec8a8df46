#include "core/rounds/restart_policy.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <functional>
#include <utility>

#include "base/text.hpp"
#include "core/agent/error_texts.hpp"
#include "core/agent/last_words.hpp"
#include "core/notice.hpp"
#include "core/stacks/deadlock.hpp"

namespace ddl::core {
namespace {

// Exit codes of a shell for a program that cannot be started.
constexpr int kExitNotExecutable = 126;
constexpr int kExitNotFound = 127;

enum class ExitRule : std::uint8_t { kOwn, kSignal, kShell, kTooFewNodes };

// Whether the same failure again, soon after the start, would come a third time. What is done to a worker from outside
// (by an operator, the kernel, another node) tells nothing about the next try.
enum class LoopRule : std::uint8_t { kNever, kAlways, kUnlessSentByOthers };

struct FailureClass {
    wire::DeathKind kind{};
    bool of_worker = true;  // else --free-node-loss can make it free, and no pause helps against it
    ExitRule exit = ExitRule::kOwn;
    LoopRule loop = LoopRule::kNever;
};

constexpr std::array<FailureClass, 6> kClasses = {{
    {wire::DeathKind::kExited, true, ExitRule::kOwn, LoopRule::kAlways},
    {wire::DeathKind::kSignalled, true, ExitRule::kSignal, LoopRule::kUnlessSentByOthers},
    {wire::DeathKind::kStartFailed, true, ExitRule::kShell, LoopRule::kAlways},
    {wire::DeathKind::kOutOfMemory, true, ExitRule::kSignal, LoopRule::kNever},
    {wire::DeathKind::kHung, true, ExitRule::kSignal, LoopRule::kNever},
    {wire::DeathKind::kNodeLost, false, ExitRule::kTooFewNodes, LoopRule::kNever},
}};

const FailureClass& class_of(const wire::Death& death) {
    return *std::find_if(kClasses.begin(), kClasses.end() - 1,
                         [&death](const FailureClass& row) { return row.kind == death.kind; });
}

// The node's limits were reached. The program is not to blame, so another try may succeed.
bool lacked_resources(const wire::Death& death) {
    return death.kind == wire::DeathKind::kStartFailed &&
           std::ranges::count(std::array{EAGAIN, EMFILE, ENFILE, ENOMEM}, death.status) > 0;
}

bool may_loop(const wire::Death& death) {
    if (death.told_to_end && death.kind != wire::DeathKind::kHung) {
        return true;  // it had failed before
    }
    const LoopRule rule = class_of(death).loop;
    return rule == LoopRule::kAlways || (rule == LoopRule::kUnlessSentByOthers && !was_killed_from_outside(death));
}

constexpr int kDoublings = 3;  // of the automatic pause

// The pauses are to make the restarts last, so a job that has many needs only short ones.
Duration shortest_pause(int max_restarts) {
    constexpr int kFewRestarts = 10;
    return Duration(std::chrono::seconds(kFewRestarts)) / std::max(max_restarts, kFewRestarts);
}

// Whether so many automatic pauses have reached their full length, and have lasted longer than all restarts would have
// without them. Only then is the job no worse off for ending than under torchrun, which needs up to 1 s for a restart.
bool has_outlasted_plain_restarts(int pauses, Duration round_time, int max_restarts) {
    const auto lasted =
        shortest_pause(max_restarts) * ((std::int64_t{pauses} - kDoublings + 1) * (1 << kDoublings) - 1);
    return pauses >= kDoublings && lasted / (round_time + std::chrono::seconds(1)) >= max_restarts;
}

// The report and the lines before a restart have the whole stack.
std::string innermost_frame(const wire::Death& stuck) {
    return stuck.message.empty() ? "" : ": " + stuck.message.substr(0, stuck.message.find(wire::kCalledBy));
}

std::string budget_text(int used, int max) {
    if (max == 0) {
        return "no restarts are allowed (--max-restarts 0)";
    }
    return "--max-restarts is used up (" + std::to_string(used) + " of " + std::to_string(max) + ")";
}

// "1 h", "90 s", "0.5 s".
std::string duration_text(Duration duration) {
    using namespace std::chrono;
    if (duration >= hours(1) && duration % hours(1) == Duration::zero()) {
        return std::to_string(duration / hours(1)) + " h";
    }
    if (duration >= minutes(1) && duration % minutes(1) == Duration::zero()) {
        return std::to_string(duration / minutes(1)) + " min";
    }
    const auto tenths = (duration % std::chrono::seconds(1)) / milliseconds(100);
    return std::to_string(duration / std::chrono::seconds(1)) + (tenths == 0 ? "" : "." + std::to_string(tenths)) +
           " s";
}

wire::JobOver over_by_launcher(int exit_code, std::string why) {
    wire::JobOver over;
    over.exit_code = exit_code;
    over.origin = wire::ExitOrigin::kLauncher;
    over.why = std::move(why);
    return over;
}

wire::JobOver over_by_death(const wire::Death& first, int exit_code, const std::string& because) {
    wire::JobOver over = over_by_launcher(exit_code, describe(first) + "; " + because);
    if (class_of(first).of_worker && !lacked_resources(first)) {
        over.origin = wire::ExitOrigin::kWorker;
    }
    return over;
}

std::string describe_end(const wire::Death& death) {
    const std::string message = death.message.empty() ? "" : " (" + death.message + ")";
    const std::string who = "rank " + std::to_string(death.rank) + " on " + death.node;
    const std::string process = who + " (pid " + std::to_string(death.pid) + ")";
    switch (death.kind) {
        case wire::DeathKind::kExited:
            if (death.lingers) {
                return process + " raised an uncaught exception";
            }
            return process +
                   (death.told_to_end ? " reported an error, was asked to stop, and exited with code "
                                      : " exited with code ") +
                   std::to_string(death.status) + (left_early(death) ? " while other ranks still needed it" : "") +
                   (death.memory_ran_out ? " (perhaps related: memory had run out on that node)" : "");
        case wire::DeathKind::kSignalled:
            return process + (death.told_to_end ? std::string(" reported an error, and was then stopped by ddlaunch")
                                                : " was killed by " + signal_name(death.status));
        case wire::DeathKind::kStartFailed:
            return who + " could not be started: " + death.message;
        case wire::DeathKind::kOutOfMemory:
            return process + " was killed because memory ran out" + message;
        case wire::DeathKind::kHung:
            if (death.told_to_end) {
                return who + " " + std::string(what_the_absent_rank_did(death)) + innermost_frame(death);
            }
            return (death.rank < 0 ? "the job" : process) + " hung" + message;
        case wire::DeathKind::kNodeLost:
            break;
    }
    return "node " + death.node + (death.status == 0 ? " was lost" : " was removed as faulty") + message;
}

// A long error usually names its cause in its first sentences, and goes on with general advice.
std::string shortened(const std::string& line) {
    constexpr std::size_t kLongest = 300;
    constexpr std::size_t kShortest = 100;
    std::string text(trim(printable(line)));
    if (text.size() <= kLongest) {
        return text;
    }
    if (const std::size_t stop = text.find(". ", kShortest); stop < kLongest) {
        return text.substr(0, stop) + "...";
    }
    const std::size_t space = text.rfind(' ', kLongest);
    return text.substr(0, space >= kShortest && space <= kLongest ? space : kLongest) + "...";
}

// Skips tqdm's progress bar, which draws itself once more when the program exits.
std::string quote_last_line(const std::string& label, const std::vector<std::string>& lines) {
    const auto last = std::find_if_not(lines.rbegin(), lines.rend(), [](const std::string& line) {
        return line.find("%|") != std::string::npos && line.ends_with(']');
    });
    return last == lines.rend() ? "" : " (" + label + ": " + shortened(*last) + ")";
}

UserMessage failure_and_error(const wire::Death& death) {
    std::string text = describe(death);
    if (death.kind != wire::DeathKind::kExited && death.kind != wire::DeathKind::kSignalled) {
        return {text};
    }
    const LastWords words = last_words(death);
    const bool may_have_other_reason = exited_without_known_error(death);
    if (may_have_other_reason && !death.stdout_unseen) {  // either stream may have it
        text += quote_last_line("last on stdout", death.stdout_tail) +
                quote_last_line(death.stdout_tail.empty() ? "last line" : "last on stderr", death.stderr_tail);
    }
    const std::string on_stderr = last_logged_error(death.stderr_tail);
    const std::string logged = on_stderr.empty() ? last_logged_error(death.stdout_tail) : on_stderr;
    const std::string error = shortened(words.kind == Words::kNoError ? logged : words.error + words.continued);
    if (error.empty() || (may_have_other_reason && text.find(error) != std::string::npos)) {
        return {text};
    }
    const bool is_reason = words.kind != Words::kNoError && !death.may_be_old && !may_have_other_reason;
    return {is_reason ? text : text + "; it had printed", error};
}

}  // namespace

std::string describe(const wire::Death& death) {
    if (death.hardware.empty() || death.kind == wire::DeathKind::kNodeLost) {
        return describe_end(death) + (death.after_script ? std::string(wire::kAfterScript) : "");
    }
    const std::string stopped = "rank " + std::to_string(death.rank) + " on " + death.node + " was stopped";
    return (is_only_stopped(death) ? stopped : describe_end(death)) + " after a hardware fault [" + death.hardware +
           "]";
}

bool is_only_stopped(const wire::Death& death) {
    return !death.hardware.empty() && death.kind == wire::DeathKind::kSignalled && death.pid == 0;
}

// A program that has gone on after an error may have caught it, and have exited for another reason.
bool exited_without_known_error(const wire::Death& death) {
    const bool has_failed = death.kind == wire::DeathKind::kExited && death.status != 0 && !death.told_to_end;
    return has_failed && (death.ran_on || death.may_be_old || last_words(death).kind == Words::kNoError);
}

std::string describe_with_error(const wire::Death& death) {
    return failure_and_error(death).line();
}

UserMessage cause_of_restart(const wire::Death& death) {
    UserMessage message = failure_and_error(death);
    if (message.why.ends_with('.') && !message.why.ends_with("..")) {
        message.why.pop_back();
    }
    return message;
}

int exit_code_of(const wire::Death& death) {
    switch (class_of(death).exit) {
        case ExitRule::kOwn:
            return death.status;
        case ExitRule::kSignal:
            return kExitSignalBase + death.status;
        case ExitRule::kShell:
            if (lacked_resources(death)) {
                return kExitInternal;
            }
            return death.status == ENOENT ? kExitNotFound : kExitNotExecutable;
        case ExitRule::kTooFewNodes:
            break;
    }
    return kExitTooFewNodes;
}

int exit_code_of(const std::vector<wire::Death>& deaths) {
    const auto first = std::find_if(deaths.begin(), deaths.end(), has_own_status);
    return exit_code_of(first == deaths.end() ? deaths.front() : *first);
}

RestartPolicy::Decision RestartPolicy::judge(const std::vector<wire::Death>& deaths, Duration round_age, Instant now) {
    const wire::Death& first = deaths.front();
    Decision decision;
    const wire::FailureStreak streak = next_streak(streak_, deaths, round_age, work_);
    std::optional<wire::JobOver> over = end_of_job(deaths, round_age, now);
    // If a node repeats the error of a round whose forks were not to blame, replacing the node is the likelier cure.
    // Should the forks be at fault after all, the next round fails on another node, and is then repeated fresh.
    const bool blames_node = !over && !work_.fork_differs && awaits_exclusion(streak) &&
                             streak.signature == streak_.signature && last_words(first).kind == Words::kOwnError;
    has_blamed_forks_ = !blames_node && may_be_fault_of_forks(deaths, work_, rules_, now);
    if (has_blamed_forks_) {
        has_ever_blamed_forks_ = true;
        decision.text = "starting fresh workers in case preloading is the cause; this is not counted as a restart";
        return decision;
    }
    decision.over = std::move(over);
    const wire::FailureStreak before = std::exchange(streak_, streak);
    if (!first.hardware.empty()) {
        streak_.followed_from.clear();  // two broken nodes give the same error, too
    }
    const Duration pause = pause_for_repeat(before, first, now);
    last_deaths_ = may_begin_loop(first, round_age) ? deaths : std::vector<wire::Death>{};
    if (decision.over) {
        decision.text = decision.over->why;
        return decision;
    }
    if (!class_of(first).of_worker && rules_.free_node_loss) {
        decision.text = "this does not count toward --max-restarts (--free-node-loss)";
        return decision;
    }
    count_restart(now);
    decision.text = "restart " + std::to_string(used(now)) + " of " + std::to_string(rules_.max_restarts);
    if (rules_.restart_window) {
        decision.text += " allowed per " + duration_text(*rules_.restart_window);
    }
    if (class_of(first).of_worker) {
        decision.delay = rules_.auto_backoff ? pause : next_delay(round_age);
    }
    if (decision.delay > Duration::zero()) {
        decision.text += ", in " + duration_text(decision.delay) + " (--restart-backoff)";
    }
    return decision;
}

std::optional<wire::JobOver> RestartPolicy::end_of_job(const std::vector<wire::Death>& deaths, Duration round_age,
                                                       Instant now) const {
    const wire::Death& first = deaths.front();
    const bool of_worker = class_of(first).of_worker;
    const int code = exit_code_of(deaths);
    const auto& never = rules_.no_restart_codes;
    std::optional<wire::JobOver> over;
    if (of_worker && std::find(never.begin(), never.end(), code) != never.end()) {
        over = over_by_launcher(kExitDontRetry, describe(first) +
                                                    "; not restarting, since --no-restart-exit-codes lists " +
                                                    std::to_string(code) + ", the code of this failure");
    } else if ((of_worker || !rules_.free_node_loss) && used(now) >= rules_.max_restarts) {
        const std::string within = rules_.restart_window ? " within " + duration_text(*rules_.restart_window) : "";
        over = over_by_death(first, code, budget_text(used(now), rules_.max_restarts) + within);
    } else if (is_crash_loop(deaths, round_age)) {
        over = over_by_launcher(kExitDontRetry,
                                describe(first) + "; not restarting a crash loop: the same failure occurred " +
                                    (rules_.auto_backoff ? std::to_string(repeats_ + 2) + " times" : "twice") +
                                    ", each time within " + duration_text(rules_.crash_loop_window) + " of the start");
        set_reason(*over, {.what = over->why, .remedy = "to restart anyway: --crash-loop-window 0"});
    } else if (rules_.same_error_limit > 0 &&
               next_streak(streak_, deaths, round_age, work_).same_error >= rules_.same_error_limit) {
        over =
            over_by_launcher(kExitDontRetry, describe(first) + "; the same error keeps returning (--same-error-limit " +
                                                 std::to_string(rules_.same_error_limit) + ")");
    }
    if (over) {
        over->restart_count = restart_count_;
    }
    return over;
}

bool RestartPolicy::may_begin_loop(const wire::Death& first, Duration round_age) const {
    return rules_.crash_loop_window > Duration::zero() && first.head_start <= rules_.crash_loop_window - round_age &&
           may_loop(first);
}

bool RestartPolicy::awaits_exclusion(const wire::FailureStreak& streak) const {
    return node_replaceable_ && streak.on_this_node > 1 && streak.on_this_node <= rules_.node_failure_limit;
}

// A failure that all ranks share may begin with another rank each time, so all deaths of the round before are looked
// at.
bool RestartPolicy::is_crash_loop(const std::vector<wire::Death>& deaths, Duration round_age) const {
    const wire::Death& first = deaths.front();
    const bool may_be_node =
        awaits_exclusion(next_streak(streak_, deaths, round_age, work_)) ||
        (node_replaceable_ && rules_.node_failure_limit > 0 && !first.hardware.empty() && first.node != streak_.node);
    const bool has_outlasted =
        deferred_ == Duration::zero() &&
        has_outlasted_plain_restarts(repeats_, round_age + first.head_start, rules_.max_restarts);
    return !may_be_node && (!rules_.auto_backoff || has_outlasted) && may_begin_loop(first, round_age) &&
           std::any_of(last_deaths_.begin(), last_deaths_.end(),
                       [&first](const wire::Death& before) { return is_same_failure(first, before); });
}

Duration RestartPolicy::next_delay(Duration round_age) {
    if (round_age > kSteadyRound) {
        in_a_row_ = 0;
    }
    Duration delay = in_a_row_ == 0 ? Duration::zero() : rules_.restart_backoff;
    for (int i = 1; i < in_a_row_ && delay < kLongestBackoff; ++i) {
        delay = std::min(2 * delay, kLongestBackoff);
    }
    ++in_a_row_;
    return delay;
}

// Restarts that take no time would use up the budget within an outage that slower ones outlast. So rounds with the same
// error begin 1, 2, 4 and then 8 units apart. The unit includes the imports that a forked worker was spared. Numbers in
// an error are no sign of progress here: that of an outage often holds an address or a port.
//
// Another node may cure the error sooner than waiting does. So the pauses are deferred until the node has been
// replaced, provided that a restart will then be left to make up for them.
Duration RestartPolicy::pause_for_repeat(const wire::FailureStreak& before, const wire::Death& first, Instant now) {
    const Duration unit =
        shortest_pause(rules_.max_restarts) + std::clamp(first.head_start, Duration::zero(), kLongestBackoff);
    const bool has_progressed = before.step && streak_.step ? *streak_.step > *before.step : work_.wrote_checkpoint;
    if (streak_.same_error == 0 || streak_.signature != before.signature || has_progressed ||
        streak_.round_age >= unit * (1 << kDoublings)) {
        repeats_ = 0;
        deferred_ = {};
        return {};
    }
    const Duration apart = unit * (1 << std::min(repeats_++, kDoublings));
    deferred_ += std::clamp(apart - streak_.round_age, Duration::zero(), kLongestBackoff);
    const int restarts_on_this_node = rules_.node_failure_limit - streak_.on_this_node + 1;
    const bool defers = awaits_exclusion(streak_) && restarts_on_this_node < rules_.max_restarts - used(now);
    return defers ? Duration::zero() : std::exchange(deferred_, {});
}

int RestartPolicy::used(Instant now) const {
    return rules_.restart_window ? static_cast<int>(ages(now).size()) : restart_count_;
}

void RestartPolicy::count_restart(Instant now) {
    ++restart_count_;
    if (rules_.restart_window) {
        counted_.insert(counted_.begin(), now);
        counted_.resize(ages(now).size());
    }
}

std::vector<Duration> RestartPolicy::ages(Instant now) const {
    std::vector<Duration> ages;
    for (const Instant at : counted_) {
        if (rules_.restart_window && now - at <= *rules_.restart_window && ages.size() < wire::kMaxRestartAges) {
            ages.push_back(std::max(now - at, Duration::zero()));
        }
    }
    return ages;
}

// Both lists are parts of one truth, so its k-th latest restart is at least as late as the k-th of either.
void RestartPolicy::adopt(int restart_count, const std::vector<Duration>& ages, Instant now) {
    restart_count_ = std::max(restart_count_, restart_count);
    std::vector<Instant> theirs;
    for (const Duration age : ages) {
        theirs.push_back(now - age);
    }
    std::sort(theirs.begin(), theirs.end(), std::greater<>());
    if (theirs.size() > counted_.size()) {
        counted_.swap(theirs);
    }
    for (std::size_t i = 0; i < theirs.size(); ++i) {
        counted_[i] = std::max(counted_[i], theirs[i]);
    }
    counted_.resize(std::min(counted_.size(), wire::kMaxRestartAges));
}

}  // namespace ddl::core
