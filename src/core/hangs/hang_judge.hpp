// Decides whether a job is working, waiting for something outside, or deadlocked.
//
// This is the only place that decides that a job is hung. The hang warning, --hang-timeout=auto, `ddlaunch status` and
// `status --sample` all call it, with what the nodes have reported about their ranks. This file does no I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/hangs/node_work.hpp"
#include "wire/job_status.hpp"

namespace ddl::core {

// The state of a job. It is kUnknown if no rank is seen to work, but the evidence on some rank is missing or unclear.
enum class JobWork : std::uint8_t { kUnknown, kWorking, kInDebugger, kWaitsOutside, kDeadlocked };

struct HangVerdict {
    JobWork state{};
    // The time since any rank last did something that may be work.
    Duration idle_for{};
    // If the job works, these are the ranks that work. Otherwise they are the idle ranks that the others wait for.
    std::vector<int> ranks{};
    bool have_exited = false;
    // Says who waits for whom, for example "the other ranks wait for rank 1".
    std::string summary{};
    // Says whether the wait can still end, for example "nothing outside the job can wake it".
    std::string outlook{};
    // Says where the ranks are, for example "rank 1 is in load (train.py:5)". Show it only to users who may read
    // stacks.
    std::string places{};
    // A hash of all ranks' source locations, which shows whether any rank has moved between two verdicts.
    std::string digest{};
    // The time since any rank last printed something, if that is known.
    std::optional<Duration> silent_for{};
    // The longest time limit of any section that a rank has open.
    Duration section_limit{};
    // Whether some node has not reported in time. Its ranks may be working.
    bool lacks_answers = false;
    // These two combine the members of the same names in the ranks' wire::Activity.
    bool has_steps = false;
    Duration same_output_for = std::chrono::days(365);

    [[nodiscard]] bool is_idle() const {
        return state == JobWork::kWaitsOutside || state == JobWork::kDeadlocked;
    }
};

// Judges the job from the nodes' reports in `status`. A rank counts as working if it has worked within the last `span`.
// Callers treat the job as hung if the verdict is_idle() and its `idle_for` is at least kHungAfter. When they have
// sampled the stacks, being idle for `span` is enough.
[[nodiscard]] HangVerdict judge_hang(const wire::JobStatus& status, Duration span);

// Chooses the witness, the node that must report when its workers stop working. Returns the index of the node that has
// worked most recently, or nullopt if no node has worked within kHungAfter.
[[nodiscard]] std::optional<std::size_t> choose_witness(const wire::JobStatus& status);

// Nodes read their counters every few seconds, so a rank that works has shown it within this span.
inline constexpr Duration kRecentWork = std::chrono::seconds(12);

}  // namespace ddl::core
