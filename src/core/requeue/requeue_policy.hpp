// Decides whether --requeue gives a Slurm job another run, and which nodes that run must avoid.
//
// A *run* lasts from a start of the job to its end or requeue, and SLURM_RESTART_COUNT numbers the runs. These
// functions do no I/O. commands::launch_with_requeue() reads their inputs and tells Slurm the result.
//
//   the run has ended by                     the job
//   success or `ddlaunch stop`               ends
//   a signal (a planned stop)                is requeued, unless it was cancelled
//   a fault, such as a lost node             is requeued, up to ten times without a planned stop
//   a failure of the program                 ends, unless a node is to blame that another can replace
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/slurm_job.hpp"

namespace ddl::core {

inline constexpr int kMaxFaultsInARow = 10;
inline constexpr int kMaxRunsWithoutSnapshot = 3;

enum class RunEnd : std::uint8_t { kSuccess, kStopCommand, kPlannedStop, kFault, kProgramFailed };

struct SickNode {
    std::string name;
    std::string reason;
    bool is_proved = true;  // If not, failures have merely kept beginning on the node.
};

struct RunOutcome {
    std::string id{};  // It tells the result files of two runs apart, and has no blank. Without a file, it is empty.
    RunEnd end = RunEnd::kFault;
    int exit_code = 0;
    std::optional<std::int64_t> disk_step{};
    std::string why_unsaved{};  // Why the run's work has not reached the disk. It is empty if there is no sign of that.
    std::vector<SickNode> sick_nodes{};
};

// What is remembered from run to run.
struct RequeueRecord {
    int first_run = 0;     // The run that followed the last planned stop.
    int unsaved_runs = 0;  // The number of runs in a row whose work has not reached the disk.
    int suspicions = 0;    // The number of runs since `first_run` that a failure of the program has ended.
    std::int64_t disk_step = -1;
    std::string last_outcome{};  // The id of the last outcome that was counted.

    friend bool operator==(const RequeueRecord&, const RequeueRecord&) = default;
};

[[nodiscard]] std::string to_text(const RequeueRecord& record);
[[nodiscard]] std::optional<RequeueRecord> parse_requeue_record(std::string_view text);

// Counts the outcome of the run before `next_run`, unless that has been done.
[[nodiscard]] RequeueRecord with_outcome(RequeueRecord record, const RunOutcome& outcome, int next_run);

// Returns why `next_run` must not take place, or "". Slurm itself requeues a job that is preempted or has lost a node,
// so this is also asked at the start of a run. `record` must have counted `outcome`.
[[nodiscard]] std::string why_give_up(const RequeueRecord& record, const RunOutcome& outcome, int next_run);

struct RequeueDecision {
    std::string why_not{};  // It is empty if the job is to have another run.
    bool is_requeued_already = false;
    std::vector<SickNode> excluded{};
};

// Decides at the end of `run`, which has not succeeded. `record` must have counted `outcome`. `replaceable` has those
// of its sick nodes for which Slurm has others.
[[nodiscard]] RequeueDecision decide_requeue(const RequeueRecord& record, const RunOutcome& outcome, int run,
                                             const SlurmJob& job, const std::vector<std::string>& replaceable);

}  // namespace ddl::core
