// Decides when `ddlaunch test --training` kills a worker, and which checks the job has passed. This file does no I/O.
//
// killed_job.hpp runs the job and gathers the evidence. A check fails if its evidence is missing.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "wire/job_status.hpp"

namespace ddl::commands::training_test {

// The test waits for this many snapshots, so that it covers each way of taking one. The first snapshot of PyTorch's
// state does not overlap with training, the first two pin new host memory, and the third reuses pinned memory.
inline constexpr std::size_t kWantedSnapshots = 3;

// Watches the status of the test job during its first round (before the restart), to decide when to kill a worker.
class FirstRound {
public:
    // This long after the first step, the worker is killed even if fewer than kWantedSnapshots have completed.
    static constexpr std::chrono::seconds kLongestTraining{45};

    // Returns the pid of a worker if it is time to kill that worker. At most one call returns a pid.
    [[nodiscard]] std::optional<int> on_status(const wire::JobStatus& status, Instant now);

    [[nodiscard]] bool has_killed() const {
        return has_killed_;
    }
    // Returns, for each completed snapshot, the longest time for which it paused the training on any rank.
    [[nodiscard]] const std::vector<Duration>& stalls() const {
        return stalls_;
    }

private:
    std::optional<Instant> first_step_at_;
    std::int64_t snapshot_step_ = -1;
    std::vector<Duration> stalled_;  // each rank's total stall up to the snapshot of snapshot_step_
    std::vector<Duration> stalls_;
    bool has_killed_ = false;
};

struct JobEvidence {
    FirstRound first_round{};
    std::string failure{};  // why the job has not succeeded; empty if it has
    std::string output{};   // the workers' stdout
    std::string log{};      // the job's stderr
    std::string events{};   // the text of the --events file
    std::string result{};   // the text of the result file

    [[nodiscard]] bool reports(std::string_view line) const;  // whether a worker has printed exactly this line
};

struct Check {
    enum class Verdict : std::uint8_t { kPassed, kFailed, kLeftOut, kMeasured };

    std::string name;
    Verdict verdict;
    std::string text;  // The check's details, which may have several lines.
};

[[nodiscard]] std::vector<Check> judge_job(const JobEvidence& evidence, int workers, bool must_fork);

// Formats a check for the output, as in "resume passed: from step 40", with aligned columns and a final newline.
[[nodiscard]] std::string check_text(const Check& check);

}  // namespace ddl::commands::training_test
