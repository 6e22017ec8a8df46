// One piece of work in a directory of snapshots, and the files that it removes.
//
// Pure. SnapshotKeeper makes the jobs, and run::run_disk_job() carries them out.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "wire/snapshot_name.hpp"
#include "wire/stored_parts.hpp"

namespace ddl::core {

struct DiskJob {
    enum class Kind : std::uint8_t {
        kFlush,   // first removes what is older than `subject`, except `keep` and `older`
        kLast,    // first removes what is older than `keep`, except `older`
        kReject,  // moves `subject` into wire::kRejectedFolder
        kRemove,  // all snapshots of the training of `subject`, whose record then says that it has finished
        kNote,    // only writes `small_files`
        kMark,    // the same, and marks `subject` as the one preserved snapshot of its training
        kFree,    // nothing on disk: the process is the last to close the parts, which takes long

        kRemoveUnkept,     // what is older than `keep`, except `older`
        kRemoveCancelled,  // this node's claims and unfinished files of the parts in `cancelled`
        kRemoveFragments,  // see replaced_fragments()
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
    wire::SnapshotId keep{};  // complete on disk; without one nothing is old
    std::vector<Part> parts{};
    std::vector<SmallFile> small_files{};   // counts of failed loads, and observations
    std::vector<wire::PartName> earlier{};  // what this node's earlier jobs were to write, and may still be there
    std::vector<wire::SnapshotId> older{};  // stay beside `keep` while the disk has room; the newest first
    // The step that the ranks know to be complete on disk. Earlier runs may have completed later steps, so those files
    // stay until a lack of room has emptied `older`. Only kFlush needs it.
    std::uint64_t complete_step = UINT64_MAX;
    std::vector<DiskJob> further_removals{};  // for kRemove: those of other trainings, which share its process
    std::vector<wire::PartName> cancelled{};
    std::uint64_t first_rank = UINT64_MAX;  // of this node; it tells a job without parts whether to list the directory
    std::uint64_t agent = 0;  // a random number by which an agent recognises its claims; the keeper leaves it unset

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
    return job.kind == DiskJob::Kind::kRemove || (job.keep && !is_kept && file < own && file.step <= own.step);
}

// Returns the snapshots that lack parts in this directory, while a later one is complete there. Those that the ranks
// keep are left out, because their other parts are on other nodes' disks.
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
