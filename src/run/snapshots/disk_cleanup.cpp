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

// The part of `keep` just below this node's own was written by another node, which lists this directory or leaves that
// to one before it. A mistake costs only time, since the next job asks again. After kRemove there is none, so the
// parts must then be of this round, whose nodes are all there.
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

std::string preserved_mark_path(const DiskJob& job, const wire::SnapshotId& id) {
    return concat({job.directory, "/", wire::preserved_mark_name(id)});
}

bool is_removable(const DiskJob& job, const wire::SnapshotId& id) {
    return is_obsolete(job, id) && os::is_absent(preserved_mark_path(job, id));
}

static_assert(wire::StoredParts::kMark == os::kInPlaceMark);

// A part that was written in place goes before its mark, so that it never passes for a whole one.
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

// The claims go last, since they keep other nodes from starting on the part meanwhile.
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
        if (claim.is_of_this_agent()) {  // another node may have taken over during the listing
            for (const std::string& name : names) {
                remove_with_marked_part(job, name, work);
            }
        }
    }
}

// A node that still writes will tidy up later. Sampling for one spares most nodes of a large job the listing.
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

// Unfinished files of this run are left to their writers, whose writes would otherwise fail.
void remove_fragments(const DiskJob& job, DiskWork& work) {
    const std::vector<std::string>& names = files_of_training(job, work);
    if (!work.failed_actions.empty()) {  // in half a listing, complete snapshots look like fragments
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
        if (fragments.contains(id) && (is_finished || id.run < job.subject.run) &&
            os::is_absent(preserved_mark_path(job, id))) {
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
        if (is_rejected && wire::failed_loads_in_name(name) == 0) {  // a user may move it back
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
    if (has_unmoved_files) {  // the next launch must still pass over them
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

// The ranks choose a second snapshot only if the first is incomplete, so that one loses its mark.
Result<void> mark_as_preserved(const DiskJob& job, DiskWork& work) {
    if (const int error = os::write_and_close(preserved_mark_path(job, job.subject), O_CREAT | O_EXCL, "")) {
        return error == EEXIST ? Result<void>() : fail(std::strerror(error));
    }
    for (const std::string& name : files_of_training(job, work)) {
        if (const auto id = wire::snapshot_in_name(name);
            id && id != job.subject && name == wire::preserved_mark_name(*id)) {
            work.warn_unless_race(os::remove_file(preserved_mark_path(job, *id)), kRemoveOld, job);
        }
    }
    return {};
}

}  // namespace ddl::run
