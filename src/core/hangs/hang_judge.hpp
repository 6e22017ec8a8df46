// Decides whether a job is working, waiting for something outside, or deadlocked.
//
// This is the only place that calls a job hung. The warning, --hang-timeout=auto, `status` and `status --sample` all
// ask here, with what the nodes have reported of their ranks. This file does no I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/hangs/node_work.hpp"
#include "wire/job_status.hpp"

namespace ddl::core {

// kUnknown: no rank is seen to work, but the evidence on some rank is missing or in doubt.
enum class JobWork : std::uint8_t { kUnknown, kWorking, kInDebugger, kWaitsOutside, kDeadlocked };

struct HangVerdict {
    JobWork state{};
    Duration idle_for{};  // since any rank has done anything that may be work
    // The ranks that work, or else the idle ranks that the others wait for.
    std::vector<int> ranks{};
    bool have_exited = false;
    std::string summary{};                 // "the other ranks wait for rank 1"
    std::string outlook{};                 // "nothing outside the job can wake it"
    std::string places{};                  // "rank 1 is in load (train.py:5)"; only for those who may read stacks
    std::string digest{};                  // of all ranks' places
    std::optional<Duration> silent_for{};  // since any rank has printed
    Duration section_limit{};              // the longest that an open section has
    bool lacks_answers = false;            // Some node has not reported in time, and may be working.

    [[nodiscard]] bool is_idle() const {
        return state == JobWork::kWaitsOutside || state == JobWork::kDeadlocked;
    }
};

// A rank counts as working if it has worked within the last `span`. The job is hung if the verdict is idle, and
// `idle_for` is kHungAfter or more; for a sample of the stacks, `span` is enough.
[[nodiscard]] HangVerdict judge_hang(const wire::JobStatus& status, Duration span);

// Returns the index of the node that has worked last, if that was within kHungAfter.
[[nodiscard]] std::optional<std::size_t> choose_witness(const wire::JobStatus& status);

// Nodes read their counters every few seconds, so a rank that works has shown it within this span.
inline constexpr Duration kRecentWork = std::chrono::seconds(12);

}  // namespace ddl::core
