// What follows from a failure: another round, now or after a pause, or the end of the job and its exit code.
//
// Table-driven, one row per kind of death: every kind is answered by another round until one of the rules below says
// otherwise, in this order: an exit code that is never restarted; a budget that is used up; a crash loop; the same
// error too often. All of them judge by the first cause (core/rounds/first_cause.hpp). RestartPolicy is owned and
// called by the coordinator, once every node has reported; it keeps the job's restarts and reads no clock.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/message.hpp"
#include "base/time.hpp"
#include "core/rounds/failure_streak.hpp"
#include "core/rounds/first_cause.hpp"
#include "core/rounds/fork_fault.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

// Exit codes that the launcher itself decides (docs/reference/outputs.md).
inline constexpr int kExitUsage = 2;
inline constexpr int kExitJoinTimeout = 64;
inline constexpr int kExitTooFewNodes = 65;
inline constexpr int kExitStopped = 66;
inline constexpr int kExitDontRetry = 67;
inline constexpr int kExitInternal = 68;
inline constexpr int kExitSignalBase = 128;

// "rank 3 on n1 (pid 411) was killed by SIGKILL", "node n1 was lost".
[[nodiscard]] std::string describe(const wire::Death& death);

// The same with the error that it had said: "...: ValueError: shard 17 is damaged".
[[nodiscard]] std::string describe_with_error(const wire::Death& death);
// Returns the same with the error apart, and without the error's full stop, so that the line can go on.
[[nodiscard]] UserMessage cause_of_restart(const wire::Death& death);
// Whether the rank chose an exit code other than 0, and printed either no error or one that it may have caught.
[[nodiscard]] bool exited_without_known_error(const wire::Death& death);

// It had not failed itself, and stands for its node's broken hardware.
[[nodiscard]] bool is_only_stopped(const wire::Death& death);

// The exit code that a death gives its job when nothing else decides it: the worker's own, 128+n for a signal, a
// shell's for a program that cannot be started, kExitTooFewNodes for a lost node.
[[nodiscard]] int exit_code_of(const wire::Death& death);
// That of the first cause that has one of its own: whoever was ended by the launcher before it could exit has none.
[[nodiscard]] int exit_code_of(const std::vector<wire::Death>& deaths);

inline constexpr Duration kLongestBackoff = std::chrono::seconds(60);

class RestartPolicy {
public:
    explicit RestartPolicy(JobSettings rules) : rules_(std::move(rules)) {
    }

    struct Decision {
        std::optional<wire::JobOver> over;   // unset: another round, counted if it is to be counted
        Duration delay{};                    // before that round
        std::string text;                    // "restart 2 of 3 allowed per 1 h"
        std::optional<wire::Death> cause{};  // as wire::Notice has it
        UserMessage message{};               // the failure, with `text` as its outcome
    };

    // A round has ended by failure. `deaths`: the first cause first, not empty. `round_age`: since its workers were
    // started.
    [[nodiscard]] Decision judge(const std::vector<wire::Death>& deaths, Duration round_age, Instant now);

    // Whatever the first cause turns out to be, a failure now is the job's last.
    [[nodiscard]] bool is_used_up(Instant now) const {
        return !rules_.free_node_loss && used(now) >= rules_.max_restarts;
    }
    // And it stays so, however much time passes.
    [[nodiscard]] bool is_used_up_for_good(Instant now) const {
        return is_used_up(now) && (!rules_.restart_window || rules_.max_restarts == 0);
    }
    // Another rule than the budget may end the job, which depends on the first cause.
    [[nodiscard]] bool cause_matters() const {
        return !rules_.no_restart_codes.empty() || rules_.crash_loop_window > Duration::zero() ||
               rules_.free_node_loss || rules_.same_error_limit > 0 || has_forks();
    }
    // A round of forks that fails early is followed by a fresh one, which does not count.
    [[nodiscard]] bool has_forks() const {
        return work_.forked_at.has_value();
    }
    [[nodiscard]] bool has_blamed_forks() const {  // for the latest failure
        return has_blamed_forks_;
    }
    [[nodiscard]] bool has_ever_blamed_forks() const {
        return has_ever_blamed_forks_;
    }
    // As judge() would say.
    [[nodiscard]] bool would_end(const std::vector<wire::Death>& deaths, Duration round_age, Instant now) const {
        return !may_be_fault_of_forks(deaths, work_, rules_, now) && end_of_job(deaths, round_age, now).has_value();
    }

    // Rounds of the job that were ended by a counted failure: TORCHELASTIC_RESTART_COUNT.
    [[nodiscard]] int restart_count() const {
        return restart_count_;
    }
    // Of the failures that a budget per time window still counts, the latest first; for the agents to keep.
    [[nodiscard]] std::vector<Duration> ages(Instant now) const;
    // What an agent has kept, for a coordinator that took over. Whichever of both knows of more restarts is right.
    void adopt(int restart_count, const std::vector<Duration>& ages, Instant now);
    void adopt(const JobSettings& rules) {
        rules_ = rules;
    }
    void adopt(const wire::FailureStreak& streak) {
        streak_ = streak;
    }

    // While a node can be replaced, its crash loop goes on without pauses until it is excluded.
    void set_node_replaceable(bool replaceable) {
        node_replaceable_ = replaceable;
    }
    [[nodiscard]] RoundWork& work() {  // of the round that is judged next
        return work_;
    }
    [[nodiscard]] const wire::FailureStreak& streak() const {
        return streak_;
    }

private:
    [[nodiscard]] int used(Instant now) const;
    [[nodiscard]] bool may_begin_loop(const wire::Death& first, Duration round_age) const;
    [[nodiscard]] bool awaits_exclusion(const wire::FailureStreak& streak) const;
    [[nodiscard]] bool is_crash_loop(const std::vector<wire::Death>& deaths, Duration round_age) const;
    [[nodiscard]] std::optional<wire::JobOver> end_of_job(const std::vector<wire::Death>& deaths, Duration round_age,
                                                          Instant now) const;
    [[nodiscard]] Duration next_delay(Duration round_age);
    [[nodiscard]] Duration pause_for_repeat(const wire::FailureStreak& before, const wire::Death& first, Instant now);
    void count_restart(Instant now);

    JobSettings rules_;
    RoundWork work_;
    wire::FailureStreak streak_;
    bool node_replaceable_ = false;
    bool has_blamed_forks_ = false;
    bool has_ever_blamed_forks_ = false;
    int restart_count_ = 0;
    int in_a_row_ = 0;                      // failures of workers, none of them after a steady round
    int repeats_ = 0;                       // short rounds in a row that ended with the error of the one before
    Duration deferred_{};                   // of the pauses between those rounds
    std::vector<Instant> counted_;          // with a window: the latest first
    std::vector<wire::Death> last_deaths_;  // of the round before, if that was ended by a failure soon after its start
};

}  // namespace ddl::core
