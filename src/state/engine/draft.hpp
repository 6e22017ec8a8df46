// A SnapshotDraft holds one rank's unfinished snapshot, from the program's call of begin() until its parts are sealed.
//
// The training thread fills the draft, or plans copies that the BackgroundCopy performs. The draft is passed to the
// Copier only after the program has confirmed those copies, or after the draft has failed.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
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

struct SnapshotDraft {
    struct Part {
        std::optional<StateBuffer> buffer;
        std::unique_ptr<StagingFolder> folder;
        // The number of bytes that the program has written, not counting the files in `folder`.
        std::uint64_t bytes = 0;
        Checksum checksum;
        // The copies that the background thread performs. If `buffer` is unset, this rank only copies a slice of the
        // plan into the buffer of the node's first rank.
        CopyPlan plan;
        std::vector<ExpectedSum> expected;
        std::shared_ptr<SliceLender> lender;
        // The table of the part's named pieces. If it is unset, the part is written in format 1, which has no table.
        std::optional<TableSections> table;
        PartIndex index;
    };

    std::uint64_t step = 0;
    // The time at which the snapshot began, in milliseconds since the Unix epoch.
    std::uint64_t taken_at = 0;
    bool is_before_stop = false;
    // The training was blocked for this long, excluding one-time costs that later snapshots will not have.
    std::chrono::nanoseconds stall{};
    // The Unix time at which this snapshot began to block the training.
    std::chrono::nanoseconds stalled_at{};
    // The rank's own part and the replicated part, indexed by SnapshotPart.
    std::array<Part, 2> parts{};
    std::string failure{};
    std::string fixed_size_cause{};
    // When this flag becomes true, pack_draft() stops waiting for the slices of the node's other ranks.
    const std::atomic<bool>* is_closing = nullptr;
    // refuse_overlap() sets this flag to turn off background copies for later snapshots. The flag must outlive the
    // draft. The pointer may be null.
    std::atomic<bool>* is_overlap_unsafe = nullptr;
    // The part of the wait for the background copy that was due to allocating and pinning new pages.
    std::chrono::nanoseconds awaited_growth{};

    // Returns the total time for which allocating and pinning new pages has blocked the training thread.
    [[nodiscard]] std::chrono::nanoseconds growth_time() const;
};

// Marks the draft as failed because the state may have changed during its background copy. Later snapshots are then
// copied synchronously.
void refuse_overlap(SnapshotDraft& draft, std::string_view reason);

// Appends the buffers to the part's plan. What cannot be copied in the background is copied at once. Throws NoRoom and
// CheckpointError.
void plan_copies(SnapshotDraft::Part& part, const std::vector<std::string_view>& buffers, DeviceMemory& memory);
// Performs the planned copies at once for any buffer that has moved to disk since plan_copies(). Returns whether any
// copies are left for the background thread.
[[nodiscard]] bool prepare_background_copy(SnapshotDraft& draft);
// Prepares the draft for sealing: waits for the slices that the node's other ranks copy, checks the expected sums,
// moves the staged files and the tables into the buffers, and checksums the buffers. Returns the total size of the
// files. The Copier's thread calls it for every draft.
std::uint64_t pack_draft(SnapshotDraft& draft);

}  // namespace ddl::state
