// Decides when `ddlaunch restart` has waited long enough, and what it then reports.
//
// The command owns this class, and passes it the job's answers. It waits for the workers' verdict on whether they have
// resumed correctly. No agent knows whether the program performs that check, so after several steps without a verdict
// the class assumes that none will come. It does no I/O.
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

    // Records the job's status. Fetch the status before the answer that goes to on_resumes(), so that a step which is
    // seen here cannot have a verdict that is still missing there.
    void on_status(const wire::JobStatus& status, Instant now);
    [[nodiscard]] std::optional<Outcome> on_resumes(const control::Resumes& resumes, Instant now);
    [[nodiscard]] std::optional<Outcome> on_time(Instant now) const;

private:
    void on_generation(std::uint64_t generation, Instant now);

    std::uint64_t generation_;
    Instant progress_at_;
    int new_rounds_ = 0;
    std::optional<std::int64_t> step_;
    int steps_seen_ = 0;  // How often the reported step has changed in this generation.
};

}  // namespace ddl::core
