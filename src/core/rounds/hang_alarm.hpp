// Decides when the coordinator examines a job that may hang, when it warns, and when --hang-timeout=auto ends the
// round.
//
// RoundStandstill owns this class, and tells it when the steps pause. The verdicts come from judge_hang(). While the
// job works and its steps do not pause, there is no deadline: a node's witness starts the next examination. This class
// does no I/O.
#pragma once

#include <optional>
#include <string>

#include "core/rounds/job.hpp"

namespace ddl::core {

class HangAlarm {
public:
    // All nodes that report steps have paused for far longer than usual.
    struct StepPause {
        Instant since{};
        Duration longest_before{};
        Duration limit{};  // of --hang-timeout=auto, unless a rank works during the pause
    };
    // What the job's past adds to a verdict.
    struct History {
        bool has_steps = false;
        Duration ended_pause{};  // the last one that --hang-timeout=auto has ended without proof
    };
    struct Ending {
        std::string why;
        Duration lasted{};
        bool is_proven = false;
    };

    void begin_standstill(const StepPause& pause, Instant now);
    void end_standstill(Job& job, bool steps_go_on);
    [[nodiscard]] std::optional<Ending> on_verdict(Job& job, const JobExamined& examined, const History& history);
    void on_time(Job& job);

    [[nodiscard]] std::optional<Instant> next_deadline() const;
    [[nodiscard]] std::optional<wire::Standstill> standstill(Instant now) const;

private:
    struct Pause : StepPause {
        std::optional<Instant> tell_at{};
        bool was_told = false;
    };
    // A deadlock ends the round only if two inspections find all ranks in the same places.
    struct Deadlock {
        std::string digest;
        Instant confirm_at{};
    };

    void note_verdict(Job& job, const JobExamined& examined);
    [[nodiscard]] std::optional<Instant> end_of_open_wait(const History& history, Instant now) const;
    [[nodiscard]] std::optional<Instant> end_of_deadlock(Instant now) const;
    [[nodiscard]] Ending ending(bool is_proven, Instant now) const;
    void tell_what_is_due(Job& job, std::optional<Instant> end_at);
    void tell(Job& job, const std::string& finding, const std::string& advice) const;
    void plan_next_examination(std::optional<Instant> end_at, Instant now);
    [[nodiscard]] bool is_hung() const;

    HangVerdict verdict_;  // the last one
    std::optional<Pause> pause_;
    std::optional<Instant> hung_since_;  // is set once a warning has called the job hung
    Instant next_look_at_{};             // at a job that stays idle
    bool has_told_of_debugger_ = false;
    Instant limits_from_{};  // A debugger has suspended the limits until then.
    std::optional<Deadlock> deadlock_;
    Duration confirmation_delay_{};
    std::optional<Instant> inspect_at_;
    std::optional<Instant> check_at_;  // whether the job works again, without stacks
};

}  // namespace ddl::core
