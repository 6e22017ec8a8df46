// The values by which the nodes of a job agree on what to write to disk when a new snapshot is committed.
//
// A snapshot on disk is useful only if all nodes have written the same one. So each agent reports the state of its
// disk, the ranks combine the reports, and every agent gets the same order. A flag of the combined report is true if it
// is true for any node. This code does no I/O.
#pragma once

#include <cstdint>

#include "wire/fields.hpp"

namespace ddl::wire {

// A node's estimate of what it can still write to disk during a notice, which is the time between the announcement of a
// stop and the stop itself.
struct StopOutlook {
    bool has_notice = false;
    // Whether the time is too short to finish the writes in progress and then also write a newer snapshot.
    bool has_no_time_for_both = false;
    bool has_no_time_for_newer = false;
    // Whether the writes in progress have used much of the notice, so that cancelling them would waste that time.
    bool has_much_to_lose = false;
};
DDL_FIELDS(StopOutlook, has_notice, has_no_time_for_both, has_no_time_for_newer, has_much_to_lose)

enum class DiskOrder : std::uint8_t {
    kNone,
    kPeriodicWrite,  // Write this snapshot, because all disks are idle and a write is due.
    kWriteNext,      // Finish the writes in progress, and then write this snapshot.
    kWriteInstead,   // Cancel the writes in progress, and write this snapshot instead.
};

// Decides what the agents write when a snapshot is committed after a stop of the job has been announced.
[[nodiscard]] inline DiskOrder order_before_stop(const StopOutlook& outlook) {
    const bool is_switch_risky = outlook.has_much_to_lose && outlook.has_no_time_for_newer;
    return outlook.has_no_time_for_both && !is_switch_risky ? DiskOrder::kWriteInstead : DiskOrder::kWriteNext;
}

// What the ranks tell their agents when they commit a snapshot.
struct CommitTerms {
    DiskOrder order = DiskOrder::kNone;
    // Whether some part of this snapshot has no second copy, although it had one in the previous snapshot.
    bool is_less_safe = false;
};

// Packs the terms into the `number` of a PartAction::kCommit request.
[[nodiscard]] inline std::uint64_t to_number(const CommitTerms& terms) {
    return static_cast<std::uint64_t>(terms.order) | (terms.is_less_safe ? 4U : 0U);
}

[[nodiscard]] inline CommitTerms commit_terms_of(std::uint64_t number) {
    return {static_cast<DiskOrder>(number & 3U), (number & 4U) != 0};
}

}  // namespace ddl::wire
