// Describes one disk operation in a snapshot directory, such as a write or a removal, and decides which files it
// removes.
//
// This file does no I/O. SnapshotKeeper creates the jobs, and run::run_disk_job() carries them out.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "wire/snapshot_name.hpp"
#include "wire/stored_parts.hpp"

namespace ddl::core {

// A disk is short of space if less than this many times the size of a write is free. That leaves room for the write
// itself and for the program's own checkpoints.
inline constexpr std::uint64_t kRoomInWrites = 3;

struct DiskJob {
    enum class Kind : std::uint8_t {
        kFlush,   // Removes snapshots older than `subject`, except `keep` and `older`, and then writes `parts`.
        kLast,    // Removes snapshots older than `keep`, except `older`, and then writes `parts`.
        kReject,  // Moves `subject` into wire::kRejectedFolder.
        kRemove,  // Removes the snapshots of the training of `subject` but `older`, and records it as finished.
        kNote,    // Writes only `small_files`.
        kMark,    // Writes `small_files`, and marks `subject` as the one preserved snapshot of its training.
        kFree,    // Frees the memory of `parts` in the job's process, as that is slow. It writes nothing.

        kRemoveUnkept,     // Removes snapshots older than `keep`, except `older`.
        kRemoveCancelled,  // Removes this node's claims and unfinished files of the parts in `cancelled`.
        kRemoveFragments,  // Removes incomplete snapshots that a later complete snapshot replaces.
    };
    struct Part {
        wire::PartName name;
        int fd = -1;
    };
    struct SmallFile {
        std::string name;
        std::string text{};
    };

    Kind kind = Kind::kFlush;
    std::string directory{};
    wire::SnapshotId subject{};
    // A snapshot that is complete on disk and must stay. If it is unset, no snapshot is removed as outdated.
    wire::SnapshotId keep{};
    std::vector<Part> parts{};
    // Small files to write, which hold the counts of failed loads and the ranks' observations.
    std::vector<SmallFile> small_files{};
    // The parts that this node's earlier jobs were told to write, and whose files may still exist.
    std::vector<wire::PartName> earlier{};
    // Older snapshots that stay in addition to `keep` as long as the disk has room, the newest first.
    std::vector<wire::SnapshotId> older{};
    // The step that the ranks know to be complete on disk. Earlier runs may have completed later steps, so those files
    // stay until a lack of room has emptied `older`. Only kFlush needs it.
    std::uint64_t complete_step = UINT64_MAX;
    // For kRemove, the removal jobs of other trainings, which run in the same process as this job.
    std::vector<DiskJob> further_removals{};
    std::vector<wire::PartName> cancelled{};
    // This node's first rank. A job without parts uses it to decide whether this node lists the directory.
    std::uint64_t first_rank = UINT64_MAX;
    // A random number by which an agent recognises its own claims on files. SnapshotKeeper leaves it unset.
    std::uint64_t agent = 0;
    // For kRemoveUnkept, the size of this node's next write. The job also removes from `older` until there is room.
    std::uint64_t next_write_bytes = 0;
    // For kRemoveUnkept, a snapshot that is removed although it is newer than `keep`.
    wire::SnapshotId given_up{};
    // For kMark, whether `subject` is the last finite snapshot. A training has one of those besides the other mark.
    bool is_last_finite = false;

    [[nodiscard]] bool is_cleanup() const {
        return kind == Kind::kRemoveUnkept || kind == Kind::kRemoveCancelled || kind == Kind::kRemoveFragments;
    }
};

// Returns whether `job` removes the files of this snapshot, unless it is marked as preserved. If the training went back
// because it could not use a snapshot, that snapshot stays until the training has reached its step again.
[[nodiscard]] inline bool is_obsolete(const DiskJob& job, const wire::SnapshotId& file) {
    const wire::SnapshotId& own = job.kind == DiskJob::Kind::kLast ? job.keep : job.subject;
    if (job.kind == DiskJob::Kind::kReject || job.kind == DiskJob::Kind::kRemoveFragments || file.key != own.key ||
        file.lineage != own.lineage) {
        return false;
    }
    const bool has_room = !job.older.empty();
    const bool may_be_furthest = file.run < own.run && file.step > job.complete_step && has_room;
    const bool is_kept = file == job.keep || may_be_furthest || std::ranges::count(job.older, file) > 0;
    const bool is_removed = job.kind == DiskJob::Kind::kRemove && std::ranges::count(job.older, file) == 0;
    return is_removed || (job.given_up && file == job.given_up) ||
           (job.keep && !is_kept && file < own && file.step <= own.step);
}

// Returns the snapshots that are incomplete in this directory, and that a later complete snapshot there replaces.
// `job.keep` and `job.older` are never returned, because their missing parts are on other nodes' disks.
[[nodiscard]] inline std::set<wire::SnapshotId> replaced_fragments(const DiskJob& job, const wire::StoredParts& parts) {
    std::map<wire::SnapshotId, std::uint64_t> missing = parts.missing();
    std::erase_if(missing, [&job](const auto& entry) {
        return entry.first.key != job.subject.key || entry.first.lineage != job.subject.lineage;
    });
    std::set<wire::SnapshotId> fragments;
    for (const auto& [id, count] : missing) {
        const bool is_replaced =
            std::any_of(missing.upper_bound(id), missing.end(),
                        [step = id.step](const auto& later) { return later.second == 0 && later.first.step >= step; });
        if (count > 0 && is_replaced && id != job.keep && std::ranges::count(job.older, id) == 0) {
            fragments.insert(id);
        }
    }
    return fragments;
}

}  // namespace ddl::core
