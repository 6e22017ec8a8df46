// Decides when the coordinator examines a job that may hang, when it warns, and when --hang-timeout=auto ends the
// round.
//
// RoundStandstill owns this class, and tells it when the training steps pause. The verdicts come from judge_hang().
// While the job works and its steps do not pause, this class has no deadline. Instead one node, the witness, starts the
// next examination when its own workers stop working. This class does no I/O.
#pragma once

#include <optional>
#include <string>

#include "core/rounds/job.hpp"

namespace ddl::core {

class HangAlarm {
public:
    // Describes a period in which all nodes that report steps have made no step for far longer than usual.
    struct StepPause {
        Instant since{};
        Duration longest_before{};
        // --hang-timeout=auto ends the round after a pause of this length. If a rank does work during the pause, the
        // limit is at least 30 minutes.
        Duration limit{};
    };
    // Facts from the job's past that are needed to choose a time limit for a hang.
    struct History {
        bool has_steps = false;
        // The length of the last pause after which --hang-timeout=auto ended a round without proof of a deadlock.
        Duration ended_pause{};
        // Whether only their shutdown keeps the remaining ranks alive.
        bool have_scripts_ended = false;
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
    void tell_what_is_due(Job& job, std::optional<Instant> end_at, const History& history);
    void tell(Job& job, const std::string& finding, const std::string& advice) const;
    void plan_next_examination(std::optional<Instant> end_at, Instant now);
    [[nodiscard]] bool is_hung() const;

    // The verdict of the latest examination.
    HangVerdict verdict_;
    std::optional<Pause> pause_;
    // When the hang began. It is set only once a warning has reported the job as hung.
    std::optional<Instant> hung_since_;
    // When to inspect the job again if it stays idle.
    Instant next_look_at_{};
    bool has_told_of_debugger_ = false;
    // The last time that a rank was seen in a debugger. Time limits count from then at the earliest.
    Instant limits_from_{};
    std::optional<Deadlock> deadlock_;
    Duration confirmation_delay_{};
    std::optional<Instant> inspect_at_;
    // When to check whether the job works again. This check reads no stacks.
    std::optional<Instant> check_at_;
};

}  // namespace ddl::core
