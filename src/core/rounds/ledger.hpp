// Accounts for a job's time and failures. Every moment counts either as training or as one kind of lost time, and every
// failure is attributed to a node.
//
// The coordinator's ledger is the authoritative one. The coordinator sends its record with each round and each restart.
// Every agent continues that record in its own ledger, and offers it to the next coordinator. Records contain only
// durations, so the nodes' clocks need not agree. This class does no I/O.
//
// The time of a running round first counts as training. Time that turns out to be start-up, a hang or repeated work is
// moved to that category afterwards.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "wire/agent_message.hpp"

namespace ddl::core {

class Ledger {
public:
    explicit Ledger(Instant now) : booked_until_(now) {
        record_.account.steps_reported = false;
    }

    // Replaces this ledger with the record of a running round, and counts the time from now on as training.
    void follow_round(const wire::JobRecord& record, Instant now);
    // Replaces this ledger with `record` if that is more recent, and returns whether it did. Call it between rounds.
    bool adopt_if_later(const wire::JobRecord& record, Instant now);

    void open_round(Instant now);
    void note_progress(const wire::RoundProgress& progress, Instant now);
    // Records that the running round has made no progress for the time `lasted`.
    void note_stall(Duration lasted, Instant now);
    // Records that the program reports its steps.
    void note_steps() {
        record_.account.steps_reported = true;
    }
    void begin_standstill(Duration lasted, Instant now);
    void end_standstill(Instant now);
    void set_hang_limits(const wire::DoubledLimits& limits) {
        record_.hang_limits = limits;
    }
    void stop_round(Instant now);
    // Records that all workers of the round have exited.
    void end_round(Instant now);

    // Records a failure. If `is_in_streak` is false, the failure is not added to any node's total.
    void note_failure(const wire::FailureStreak& streak, bool is_in_streak = true);
    void add_node(const std::string& node) {
        static_cast<void>(entry(node));
    }
    // Returns whether the call has changed the node's state.
    bool set_excluded(const std::string& node, bool excluded);

    [[nodiscard]] wire::JobRecord record(Instant now) const;
    // Returns the account to show to the user. If the program reports no steps, its training time is marked as unknown,
    // because it might include an unnoticed hang. `has_outcome` says that the program has ended, which rules out such a
    // hang.
    [[nodiscard]] wire::JobAccount account(Instant now, bool has_outcome = false) const;
    // Returns the last step that was reported in the latest round.
    [[nodiscard]] std::optional<std::int64_t> last_step() const {
        return round_.last_step;
    }

private:
    using Column = Duration wire::JobAccount::*;

    struct Round {
        Duration training{};
        Duration start_time{};
        std::optional<Instant> stalled_at{};
        // When the last standstill ended. The time lost before then has already been counted.
        Instant resumed_at{};
        // If set, the time after this point has already been counted as lost, and not as training.
        std::optional<Instant> trained_until{};
        Instant stopped_at{};
        // When the next training step was due, according to the reports about workers that have ended.
        Instant step_due_at{};
        Instant step_due_told_at{};
        std::optional<std::int64_t> first_step{};
        std::optional<std::int64_t> last_step{};
    };

    [[nodiscard]] bool is_running() const;
    void book(Instant now);
    Duration move_from_round(Column to, Duration time);
    Duration lose_time_since(Instant since, Instant now);
    void book_failed_start();
    void count_repeated_steps(std::int64_t first_step);
    [[nodiscard]] wire::NodeFailures& entry(const std::string& node);

    wire::JobRecord record_;
    Instant booked_until_;
    Column column_ = &wire::JobAccount::waiting;
    Round round_;
};

}  // namespace ddl::core
