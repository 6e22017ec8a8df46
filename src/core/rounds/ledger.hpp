// Books every moment of a job to training or to a cause of loss, and every failure to a node.
//
// The coordinator's ledger counts. It sends its record with each round and each restart; every agent carries that on in
// a ledger of its own, and offers it to the next coordinator. Only durations travel, so clocks need not agree. Pure.
//
// A running round is booked as training. What turns out to be start-up, a hang or repeated work is moved afterwards.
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

    void follow_round(const wire::JobRecord& record, Instant now);    // of a round that runs
    bool adopt_if_later(const wire::JobRecord& record, Instant now);  // between rounds

    void open_round(Instant now);
    void note_progress(const wire::RoundProgress& progress, Instant now);
    void note_stall(Duration lasted, Instant now);  // the running round has made no progress for so long
    void note_steps() {                             // the program reports them
        record_.account.steps_reported = true;
    }
    void begin_standstill(Duration lasted, Instant now);
    void end_standstill(Instant now);
    void note_ended_pause(Duration lasted, std::optional<std::int64_t> step);  // by --hang-timeout=auto
    void stop_round(Instant now);
    void end_round(Instant now);  // no worker is left

    void note_failure(const wire::FailureStreak& streak, bool is_in_streak = true);  // If false, no node is counted.
    void add_node(const std::string& node) {
        static_cast<void>(entry(node));
    }
    bool set_excluded(const std::string& node, bool excluded);  // whether that is a change

    [[nodiscard]] wire::JobRecord record(Instant now) const;
    // To be shown. `has_outcome`: the program has ended, well or badly, so it is not in a hang that nobody sees.
    [[nodiscard]] wire::JobAccount account(Instant now, bool has_outcome = false) const;
    [[nodiscard]] std::optional<std::int64_t> last_step() const {  // of the latest round
        return round_.last_step;
    }

private:
    using Column = Duration wire::JobAccount::*;

    struct Round {
        Duration training{};
        Duration start_time{};
        std::optional<Instant> stalled_at{};
        Instant resumed_at{};                    // after a standstill, which is booked already
        std::optional<Instant> trained_until{};  // what follows is not booked as training
        Instant stopped_at{};
        Instant step_due_at{};  // as workers that have ended tell it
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
