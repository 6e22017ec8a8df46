#include "core/live/resume_wait.hpp"

#include <algorithm>
#include <utility>

namespace ddl::core {
namespace {

std::vector<std::string> verdict_lines(const std::vector<wire::ResumeNote>& notes) {
    std::vector<std::string> lines;
    for (const wire::ResumeNote& note : notes) {
        const std::string unchecked = "the workers have read the snapshot of step " + std::to_string(note.step) +
                                      ", but their steps were not checked against the earlier run: the program does "
                                      "not use ddlaunch's check, or has then loaded a newer checkpoint of its own";
        lines.push_back(note.detail.empty() ? unchecked : note.detail);
    }
    if (lines.empty()) {
        lines.emplace_back("the workers have restarted without a snapshot, so there is no resume to check");
    }
    return lines;
}

}  // namespace

void ResumeWait::on_generation(std::uint64_t generation, Instant now) {
    if (generation > generation_) {
        generation_ = generation;
        ++new_rounds_;
        steps_seen_ = 0;
        progress_at_ = now;
    }
}

void ResumeWait::on_status(const wire::JobStatus& status, Instant now) {
    on_generation(status.generation, now);
    std::optional<std::int64_t> step = status.snapshot ? std::optional(status.snapshot->step) : std::nullopt;
    for (const wire::NodeStatus& node : status.nodes) {
        for (const wire::RankStatus& rank : node.ranks) {
            step = std::max(step, rank.step);
        }
    }
    if (step && std::exchange(step_, step) != step) {
        ++steps_seen_;
        progress_at_ = now;
    }
}

// Returns the outcome if the wait is over. A "not checked" note does not end the wait, because it may concern a
// finished training that the program opens before the one that is running.
std::optional<ResumeWait::Outcome> ResumeWait::on_resumes(const control::Resumes& resumes, Instant now) {
    constexpr int kStepsWithoutVerdict = 6;
    const auto has = [&resumes](wire::ResumeCheck check) {
        return std::ranges::count(resumes.notes, check, &wire::ResumeNote::check) > 0;
    };
    on_generation(resumes.generation, now);
    if (has(wire::ResumeCheck::kDiffered)) {
        return Outcome{ExitCode::kDiffered, verdict_lines(resumes.notes)};
    }
    // Steps that differ lead to a second resume, which gives the verdict.
    if (new_rounds_ > 2) {
        return Outcome{ExitCode::kUnknown, {"the new workers have ended without a verdict; see ddlaunch status"}};
    }
    const bool is_checked = !resumes.notes.empty() && !has(wire::ResumeCheck::kUnchecked);
    const bool expects_no_more =
        resumes.exit_code ? resumes.exit_code == 0 : !resumes.takes_snapshots || steps_seen_ >= kStepsWithoutVerdict;
    if (is_checked || (new_rounds_ > 0 && expects_no_more)) {
        return Outcome{ExitCode::kRestarted, verdict_lines(resumes.notes)};
    }
    if (resumes.exit_code) {
        return Outcome{ExitCode::kUnknown,
                       {"the job has ended with exit code " + std::to_string(*resumes.exit_code) + " before " +
                        (new_rounds_ == 0 ? "the restart" : "a resume was checked")}};
    }
    return on_time(now);
}

std::optional<ResumeWait::Outcome> ResumeWait::on_time(Instant now) const {
    if (now - progress_at_ < std::chrono::minutes(10)) {
        return std::nullopt;
    }
    return Outcome{ExitCode::kUnknown,
                   {"the job has reported no step for 10 minutes; look for the verdict in its own output"}};
}

}  // namespace ddl::core
