// Decides when `ddlaunch restart` has waited long enough, and what it then reports.
//
// The command owns it, and feeds it the job's answers. No agent knows whether a program will check its resume, so a
// program that makes several steps without a verdict is taken to have none. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "wire/control/message.hpp"

namespace ddl::core {

class ResumeWait {
public:
    enum class ExitCode : std::uint8_t { kRestarted = 0, kUnknown = 1, kDiffered = 3 };
    struct Outcome {
        ExitCode code;
        std::vector<std::string> lines;
    };

    ResumeWait(std::uint64_t old_generation, Instant now) : generation_(old_generation), progress_at_(now) {
    }

    // The status must be the older of the two answers, so that no verdict is missed.
    void on_status(const wire::JobStatus& status, Instant now);
    [[nodiscard]] std::optional<Outcome> on_resumes(const control::Resumes& resumes, Instant now);
    [[nodiscard]] std::optional<Outcome> on_time(Instant now) const;

private:
    void on_generation(std::uint64_t generation, Instant now);

    std::uint64_t generation_;
    Instant progress_at_;
    int new_rounds_ = 0;
    std::optional<std::int64_t> step_;
    int steps_seen_ = 0;  // in this generation
};

}  // namespace ddl::core
