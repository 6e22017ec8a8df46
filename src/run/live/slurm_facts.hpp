// Provides the facts that a status shows about this agent's Slurm job: the job step, and the time until the time limit.
//
// LiveJob owns this object. Slurm before 23.02 puts no end time into the environment, and a limit can be changed later,
// so the coordinator runs squeue in the background. The answer is only displayed; it never changes when the job stops.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "run/children/command.hpp"

namespace ddl::run {

class SlurmFacts {
public:
    // `ends_at` is the job's end as a Unix time, if the environment gives one.
    SlurmFacts(Children& children, std::optional<Duration> ends_at);

    // Returns the job step, such as "8.0" or "8.batch". It is empty outside Slurm.
    [[nodiscard]] const std::string& step() const {
        return step_;
    }
    [[nodiscard]] std::optional<Duration> time_left() const;
    // Starts squeue, unless it did so within the last minute. Never blocks.
    void refresh();

private:
    void on_answer(const CommandResult& result);

    Children& children_;
    std::string job_;  // The Slurm job id to pass to squeue. Empty if squeue cannot be used.
    std::string step_;
    std::optional<Instant> ends_at_;
    std::optional<Instant> asked_at_;
    std::unique_ptr<Command> squeue_;
};

}  // namespace ddl::run
