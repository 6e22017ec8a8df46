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
#include "wire/job_record.hpp"

namespace ddl::core {

class HangAlarm {
public:
    // Describes a period in which all nodes that report steps have made no step for far longer than usual.
    struct StepPause {
        Instant since{};
        Duration longest_before{};
        // The time limit that the program has set for this pause.
        Duration allowed{};
    };
    struct History {
        wire::DoubledLimits limits{};
        // Whether only their shutdown keeps the remaining ranks alive.
        bool have_scripts_ended = false;
    };
    struct Ending {
        std::string why;
        Duration lasted{};
        wire::DoubledLimits limits{};  // The limits for the following rounds.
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

    // Says when --hang-timeout=auto will end the round, by which limit, and where that limit's double is kept.
    struct End {
        Instant at{};
        Duration limit{};
        Duration wire::DoubledLimits::*doubled = nullptr;
    };

    void note_verdict(Job& job, const JobExamined& examined);
    void note_end_of_idleness(Instant end);
    [[nodiscard]] std::optional<End> end_by_limit(const wire::DoubledLimits& doubled, Instant now) const;
    [[nodiscard]] std::optional<End> first_end(const wire::DoubledLimits& doubled, Instant now) const;
    [[nodiscard]] Ending ending(const End& end, wire::DoubledLimits doubled, Instant now) const;
    [[nodiscard]] std::string what_to_do(const Job& job, std::optional<Instant> end_at, const History& history) const;
    void tell_what_is_due(Job& job, std::optional<Instant> end_at, const History& history);
    void tell(Job& job, const std::string& finding, const std::string& advice) const;
    void plan_next_examination(std::optional<Instant> end_at, Instant now);
    [[nodiscard]] bool is_hung() const;

    // The verdict of the latest examination. Once its `has_steps` is set, it stays so.
    HangVerdict verdict_;
    std::optional<Pause> pause_;
    // When the hang began. It is set only once a warning has reported the job as hung.
    std::optional<Instant> hung_since_;
    // When the job's work stopped. It is set only after kHungAfter, since shorter pauses cannot lengthen the limit.
    std::optional<Instant> idle_since_;
    Duration longest_idle_{};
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
