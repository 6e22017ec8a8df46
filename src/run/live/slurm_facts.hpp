// What a status says about the Slurm job that this agent runs in: its step, and the time until its limit.
//
// Owned by LiveJob. Slurm before 23.02 puts no end time into the environment, and a limit can be changed later, so the
// coordinator runs squeue in the background. The answer is only shown: it never changes when the job stops.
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

    [[nodiscard]] const std::string& step() const {  // "8.0", "8.batch"; empty: not under Slurm
        return step_;
    }
    [[nodiscard]] std::optional<Duration> time_left() const;
    // Starts squeue, unless it did so within the last minute. Never blocks.
    void refresh();

private:
    void on_answer(const CommandResult& result);

    Children& children_;
    std::string job_;  // empty: squeue cannot be asked
    std::string step_;
    std::optional<Instant> ends_at_;
    std::optional<Instant> asked_at_;
    std::unique_ptr<Command> squeue_;
};

}  // namespace ddl::run
