#include "run/snapshots/disk_cleanup.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <system_error>

#include "os/durable_file.hpp"
#include "os/write_all.hpp"
#include "run/snapshots/write_claim.hpp"

namespace ddl::run {
namespace {

// Whether this node can leave the listing of the directory to another node. That is so if the directory has the part of
// the snapshot `job.keep` that comes just before this node's own parts: its writer lists the directory, or leaves that
// to a still earlier node. A wrong answer only delays the cleanup until the next disk job. No job follows kRemove, so
// there the part counts only if it is from this round, whose nodes are all present.
bool is_listed_by_another(const DiskJob& job) {
    std::uint64_t lowest = std::min(job.keep.world_size, job.first_rank);
    for (const wire::PartName& name : job.earlier) {
        lowest = name.snapshot == job.keep ? std::min(lowest, name.index) : lowest;
    }
    for (const DiskJob::Part& part : job.parts) {
        lowest = std::min(lowest, part.name.index);
    }
    const bool is_known = job.kind != DiskJob::Kind::kRemove || job.keep.run == job.subject.run;
    return is_known && lowest > 0 && lowest < job.keep.world_size &&
           ::access((job.directory + "/" + wire::to_text(wire::PartName{job.keep, lowest - 1})).c_str(), F_OK) == 0;
}

constexpr std::string_view kRemoveOld = "remove old snapshots";

const std::vector<std::string>& files_of_training(const DiskJob& job, DiskWork& work) {
    if (!work.listings.contains(job.directory)) {
        std::error_code error;
        for (std::filesystem::directory_iterator file(job.directory, error); file != decltype(file)();
             file.increment(error)) {
            const std::string name = file->path().filename();
            if (const auto id = wire::snapshot_in_name(name)) {
                work.listings[job.directory][id->key].push_back(name);
            }
        }
        work.warn_if_failed(error.value(), "list the snapshots", job);
    }
    return work.listings[job.directory][job.subject.key];
}

bool is_removable(const DiskJob& job, const wire::SnapshotId& id) {
    return is_obsolete(job, id) && is_unpreserved(job, id);
}

static_assert(wire::StoredParts::kMark == os::kInPlaceMark);

// Removes the file `name`. If it is the marker of an unfinished in-place write, the marked part is removed first, so
// that the partial file is never mistaken for a complete part.
void remove_with_marked_part(const DiskJob& job, const std::string& name, DiskWork& work) {
    const std::string path = concat({job.directory, "/", name});
    std::error_code error;
    if (path.ends_with(os::kInPlaceMark) && !os::is_absent(path)) {
        std::filesystem::remove(path.substr(0, path.size() - os::kInPlaceMark.size()), error);
    }
    if (!error) {
        std::filesystem::remove_all(path, error);
    }
    work.warn_unless_race(error.value(), kRemoveOld, job);
    work.on_removed();
}

// Removes this agent's unfinished files and claim files for the cancelled parts. The claims are removed last, because
// they keep other nodes from starting to write the part in the meantime.
void release_cancelled(const DiskJob& job, DiskWork& work) {
    for (const wire::PartName& part : job.cancelled) {
        const WriteClaim claim(concat({job.directory, "/", wire::to_text(part)}), job.agent);
        if (!claim.is_of_this_agent()) {
            continue;
        }
        std::vector<std::string> names = files_of_training(job, work);
        std::erase_if(names, [prefix = wire::to_text(part) + "."](const std::string& name) {
            return !name.starts_with(prefix) || !wire::is_unfinished_file(name);
        });
        std::ranges::sort(names, {},
                          [](const std::string& name) { return name.find(kClaimSuffix) != std::string::npos; });
        // Check again, because another node may have taken over the part during the listing.
        if (claim.is_of_this_agent()) {
            for (const std::string& name : names) {
                remove_with_marked_part(job, name, work);
            }
        }
    }
}

// Whether some node is still writing a part of `job.subject`, judged from a sample of about 32 parts. That node will
// clean up later, so most nodes of a large job can skip listing the directory.
bool is_still_being_written(const DiskJob& job) {
    constexpr std::uint64_t kSamples = 32;
    for (std::uint64_t rank = 0; rank < job.subject.world_size; rank += 1 + job.subject.world_size / kSamples) {
        const std::string path = concat({job.directory, "/", wire::to_text(wire::PartName{job.subject, rank})});
        if (WriteClaim(path).read(0) && os::is_absent(path)) {
            return true;
        }
    }
    return false;
}

// Removes incomplete snapshots that a later, complete snapshot has replaced. Unfinished files of the current run are
// left to their writers, whose writes would otherwise fail.
void remove_fragments(const DiskJob& job, DiskWork& work) {
    const std::vector<std::string>& names = files_of_training(job, work);
    // The listing may be incomplete, which would make complete snapshots look incomplete.
    if (!work.failed_actions.empty()) {
        return;
    }
    wire::StoredParts parts;
    for (const std::string& name : names) {
        parts.add(name);
    }
    const std::set<wire::PartName> finished = parts.finished();
    const std::set<wire::SnapshotId> fragments = replaced_fragments(job, parts);
    for (const std::string& name : names) {
        const wire::SnapshotId id = wire::snapshot_in_name(name).value_or(wire::SnapshotId());
        const std::optional<wire::PartName> part = wire::parse_part_name(name);
        const bool is_finished = part ? finished.contains(*part) : !wire::is_unfinished_file(name);
        if (fragments.contains(id) && (is_finished || id.run < job.subject.run) && is_unpreserved(job, id)) {
            remove_with_marked_part(job, name, work);
        }
    }
}

}  // namespace

void clear_directory(const DiskJob& job, const std::filesystem::path& rejected, DiskWork& work, bool must_list) {
    const bool has_old_files = job.keep || job.kind == DiskJob::Kind::kRemove;
    const bool lists = must_list || job.kind == DiskJob::Kind::kReject || (has_old_files && !is_listed_by_another(job));
    for (const wire::PartName& name : job.earlier) {
        if (is_removable(job, name.snapshot)) {
            work.warn_unless_race(os::remove_file(job.directory + "/" + wire::to_text(name)), kRemoveOld, job);
        }
    }
    if (!lists) {
        return;
    }
    bool has_unmoved_files = false;
    for (const std::string& name : files_of_training(job, work)) {
        const std::string file = concat({job.directory, "/", name});
        const auto id = wire::snapshot_in_name(name);
        const bool is_rejected = job.kind == DiskJob::Kind::kReject && id == job.subject;
        // The files of a rejected snapshot are moved, not deleted, so that a user can move them back.
        if (is_rejected && wire::failed_loads_in_name(name) == 0) {
            const bool stays = ::rename(file.c_str(), (rejected / name).c_str()) != 0 && errno != ENOENT;
            work.warn_unless_race(stays ? errno : 0, "move a rejected snapshot", job);
            has_unmoved_files = has_unmoved_files || stays;
        } else if (is_rejected || (id && is_removable(job, *id))) {
            std::error_code error;
            std::filesystem::remove_all(file, error);
            work.warn_unless_race(error.value(), kRemoveOld, job);
            work.on_removed();
        }
    }
    // Mark the snapshot as having failed too often, so that the next launch skips the files that could not be moved.
    if (has_unmoved_files) {
        const std::string mark = job.directory + "/" + wire::failed_loads_name(job.subject, wire::kMaxFailedLoads);
        work.warn_if_failed(os::write_and_close(mark, O_CREAT | O_TRUNC, ""), "mark a snapshot as rejected", job);
    }
}

void run_cleanup(const DiskJob& job, DiskWork& work) {
    if (job.kind == DiskJob::Kind::kRemoveUnkept) {
        clear_directory(job, job.directory, work);
    } else if (job.kind == DiskJob::Kind::kRemoveCancelled) {
        release_cancelled(job, work);
    } else if (!is_still_being_written(job)) {
        remove_fragments(job, work);
    }
}

bool is_unpreserved(const DiskJob& job, const wire::SnapshotId& id) {
    return os::is_absent(concat({job.directory, "/", wire::preserved_mark_name(id)})) &&
           os::is_absent(concat({job.directory, "/", wire::last_finite_mark_name(id)}));
}

// Creates the marker file that protects `job.subject` from removal, and removes that marker from the training's other
// snapshots. The ranks choose a new snapshot to preserve only if their earlier choice is incomplete.
Result<void> mark_as_preserved(const DiskJob& job, DiskWork& work) {
    const auto mark_name = job.is_last_finite ? wire::last_finite_mark_name : wire::preserved_mark_name;
    if (const int error =
            os::write_and_close(concat({job.directory, "/", mark_name(job.subject)}), O_CREAT | O_EXCL, "")) {
        return error == EEXIST ? Result<void>() : fail(std::strerror(error));
    }
    for (const std::string& name : files_of_training(job, work)) {
        if (const auto id = wire::snapshot_in_name(name);
            id && name == mark_name(*id) && (job.is_last_finite ? *id < job.subject : *id != job.subject)) {
            work.warn_unless_race(os::remove_file(concat({job.directory, "/", name})), kRemoveOld, job);
        }
    }
    return {};
}

}  // namespace ddl::run
