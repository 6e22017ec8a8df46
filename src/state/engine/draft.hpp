// A snapshot of one rank between the program's begin() and the moment when its parts are sealed.
//
// The training thread fills it, or plans copies for the BackgroundCopy. It reaches the Copier only after the program
// has confirmed those copies, or with a failure.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "state/engine/staging.hpp"
#include "state/format/checksum.hpp"
#include "state/format/piece.hpp"
#include "state/memory/buffer.hpp"
#include "state/memory/device_memory.hpp"
#include "state/memory/slice_loans.hpp"

namespace ddl::state {

using ReplicaDigests = std::map<std::string, std::uint64_t>;  // of the state that is named replicated, by name

struct SnapshotDraft {
    struct Part {
        std::optional<StateBuffer> buffer;
        std::unique_ptr<StagingFolder> folder;
        std::uint64_t bytes = 0;  // without the files
        Checksum checksum;
        CopyPlan plan;  // without a buffer, this rank only helps the node's first rank with it
        std::vector<ExpectedSum> expected;
        std::shared_ptr<SliceLender> lender;
        std::optional<TableSections> table;  // none: the part is of format 1
        PartIndex index;
    };

    std::uint64_t step = 0;
    std::uint64_t taken_at = 0;  // milliseconds of the Unix time
    bool is_before_stop = false;
    // The training was blocked for this long, excluding one-time costs that later snapshots will not have.
    std::chrono::nanoseconds stall{};
    std::chrono::nanoseconds stalled_at{};  // the Unix time at which the stall began
    std::array<Part, 2> parts{};            // by SnapshotPart
    std::string failure{};
    std::string fixed_size_cause{};
    const std::atomic<bool>* is_closing = nullptr;   // ends the wait for the node's other ranks
    std::atomic<bool>* is_overlap_unsafe = nullptr;  // outlives the draft; null: nobody takes a later one
    ReplicaDigests replicas{};
    // The wait for the background copy was this much longer because of fresh pages and pins.
    std::chrono::nanoseconds awaited_growth{};

    // Returns all the time that fresh pages and pins have cost the training thread.
    [[nodiscard]] std::chrono::nanoseconds growth_time() const;
};

// Fails a draft whose state may have changed during its copy, and has the later ones copied at once.
void refuse_overlap(SnapshotDraft& draft, std::string_view reason);

// Appends the buffers to the part's plan. What cannot be copied in the background is copied at once. Throws NoRoom and
// CheckpointError.
void plan_copies(SnapshotDraft::Part& part, const std::vector<std::string_view>& buffers, DeviceMemory& memory);
// Performs the planned copies at once for any buffer that has moved to disk since plan_copies(). Returns whether any
// copies are left for the background thread.
[[nodiscard]] bool prepare_background_copy(SnapshotDraft& draft);
// The Copier's thread calls it for every draft. Waits for the slices of the node's other ranks, checks the expected
// sums, moves the files and tables into the buffers, and checksums those. Returns the size of the files.
std::uint64_t pack_draft(SnapshotDraft& draft);

}  // namespace ddl::state
