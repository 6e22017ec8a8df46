#include "core/requeue/requeue_policy.hpp"

#include <algorithm>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::core {

std::string to_text(const RequeueRecord& record) {
    return join({std::to_string(record.first_run), std::to_string(record.unsaved_runs),
                 std::to_string(record.suspicions), std::to_string(record.disk_step + 1), record.last_outcome},
                " ") +
           "\n";
}

std::optional<RequeueRecord> parse_requeue_record(std::string_view text) {
    const std::vector<std::string_view> words = split(split(text, '\n').front(), ' ');
    const auto number = [&words](std::size_t index, std::int64_t most) {
        return std::clamp<std::int64_t>(parse_integer(words[index]).value_or(0), 0, most);
    };
    const auto count = [&number](std::size_t index) {
        return static_cast<int>(number(index, INT16_MAX));
    };
    if (words.size() != 5) {
        return std::nullopt;
    }
    return RequeueRecord{count(0), count(1), count(2), number(3, INT64_MAX) - 1, std::string(words[4])};
}

RequeueRecord with_outcome(RequeueRecord record, const RunOutcome& outcome, int next_run) {
    if (!outcome.id.empty() && std::exchange(record.last_outcome, outcome.id) == outcome.id) {
        return record;
    }
    if (outcome.disk_step && *outcome.disk_step != record.disk_step) {
        record.disk_step = *outcome.disk_step;
        record.unsaved_runs = 0;
    } else if (!outcome.why_unsaved.empty()) {
        ++record.unsaved_runs;
    }
    if (outcome.end == RunEnd::kPlannedStop) {
        record.first_run = next_run;
        record.suspicions = 0;
    }
    record.suspicions += outcome.end == RunEnd::kProgramFailed ? 1 : 0;
    return record;
}

std::string why_give_up(const RequeueRecord& record, const RunOutcome& outcome, int next_run) {
    if (!outcome.why_unsaved.empty() && record.unsaved_runs >= kMaxRunsWithoutSnapshot) {
        return concat({"giving up after ", std::to_string(record.unsaved_runs),
                       " runs without a new snapshot: ", outcome.why_unsaved});
    }
    const int faults = next_run - record.first_run;
    return faults > kMaxFaultsInARow ? concat({"giving up after ", std::to_string(faults), " faults in a row"}) : "";
}

RequeueDecision decide_requeue(const RequeueRecord& record, const RunOutcome& outcome, int run, const SlurmJob& job,
                               const std::vector<std::string>& replaceable) {
    RequeueDecision decision{why_give_up(record, outcome, run + 1), job.restarts > run};
    for (const SickNode& node : outcome.sick_nodes) {
        // If the failure returns without the suspected node, the program is at fault.
        const bool is_to_blame = node.is_proved || (outcome.end == RunEnd::kProgramFailed && record.suspicions == 1);
        if (is_to_blame && std::ranges::count(replaceable, node.name) > 0) {
            decision.excluded.push_back(node);
        }
    }
    if (outcome.end == RunEnd::kStopCommand) {
        return {"it was stopped with `ddlaunch stop`"};
    }
    if (outcome.end == RunEnd::kProgramFailed && decision.excluded.empty()) {
        return {"another try would fail in the same way"};
    }
    if (!job.why_not_requeueable.empty()) {
        return {job.why_not_requeueable};
    }
    // Slurm would also requeue a job that a person has cancelled.
    if (!job.is_running && !job.was_ended_by_slurm && !decision.is_requeued_already) {
        return {"it was cancelled"};
    }
    return decision;
}

}  // namespace ddl::core
