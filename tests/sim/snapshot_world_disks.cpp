// The disks of SnapshotWorld, and how safe the job's snapshots are.
#include <algorithm>
#include <bit>

#include "sim/snapshot_world.hpp"

namespace ddl::sim {
namespace {

constexpr int kPiecesOfShare = 16;
constexpr std::chrono::seconds kHungWrite(60);
constexpr std::uint64_t kReusedMemory = 0;  // the content of a part that was dropped while it was being written

}  // namespace

SnapshotWorld::Directory& SnapshotWorld::disk_of(Host& host) {
    return is_disk_shared_ ? shared_disk_ : host.own_disk;
}

double SnapshotWorld::bytes_of(const wire::PartName& name) const {
    const double own_bytes = (node_bytes_ - replicated_bytes_) / static_cast<double>(ranks_per_node_);
    return name.index == name.snapshot.replicated_index() ? replicated_bytes_ : own_bytes;
}

// Nodes that share a disk divide the replicated part among them.
double SnapshotWorld::bytes_per_writer(const wire::PartName& name) const {
    const bool is_divided = is_disk_shared_ && name.index == name.snapshot.replicated_index();
    return bytes_of(name) / static_cast<double>(is_divided ? nodes_.size() : 1);
}

// On the slowest disk that a host can have.
double SnapshotWorld::write_seconds() const {
    const auto writers = static_cast<double>(is_disk_shared_ ? nodes_.size() : 1);
    return (node_bytes_ - replicated_bytes_ + replicated_bytes_ / writers) / disk_speed_;
}

bool SnapshotWorld::is_any_disk_busy() const {
    return std::ranges::any_of(hosts_, [this](const Host& host) {
        const core::SnapshotKeeper* const keeper = host.table ? host.table->keeper_of(series_) : nullptr;
        return keeper != nullptr && keeper->running_job() != nullptr;
    });
}

bool SnapshotWorld::is_undisturbed() const {
    return std::ranges::all_of(nodes_, [this](const Host* host) {
        return now_ >= std::max({host->disk_full_until, host->disk_hung_until, host->link_broken_until});
    });
}

void SnapshotWorld::start_job(Host& host, const core::DiskJob& job) {
    if (job.kind == core::DiskJob::Kind::kRemove) {
        std::erase_if(disk_of(host), [&job](const auto& file) { return core::is_obsolete(job, file.first.snapshot); });
        return end_job(host, "");
    }
    if (job.is_cleanup()) {
        remove_obsolete_files(host, job);
        return end_job(host, "");
    }
    print(host.name + " begins to write " + (job.parts.empty() ? "a note" : wire::to_text(job.parts.front().name)));
    host.failed_writes.erase(job.subject);
    remove_obsolete_files(host, job);
    write_later(host);
}

void SnapshotWorld::end_job(Host& host, const std::string& error) {
    host.job_number += error.empty() ? 0U : 1U;
    perform(host, host.table->on_job_ended(series_, error, now_));
}

// Among files, any complete snapshot is as safe as another, so the loss of a node is not considered.
void SnapshotWorld::remove_obsolete_files(Host& host, const core::DiskJob& job) {
    std::set<wire::SnapshotId> obsolete;
    if (job.kind == core::DiskJob::Kind::kRemoveFragments) {
        wire::StoredParts parts;
        for (const auto& [name, file] : disk_of(host)) {
            parts.add(file.content ? wire::to_text(name) : "");
        }
        obsolete = core::replaced_fragments(job, parts);
    }
    for (const auto& [name, file] : disk_of(host)) {
        if (core::is_obsolete(job, name.snapshot)) {
            obsolete.insert(name.snapshot);
        }
    }
    for (const wire::SnapshotId& id : obsolete) {
        const std::pair before{best_step(true), best_step(false)};
        std::erase_if(disk_of(host), [&id](const auto& file) { return file.first.snapshot == id; });
        ++counts_.removals;
        if (before == std::pair{best_step(true), best_step(false)}) {
            continue;
        }
        // A snapshot that one node could not write may be whole by its copies although no rank knows. It may go.
        const bool has_failed =
            std::ranges::any_of(hosts_, [&id](const Host& one) { return one.failed_writes.contains(id); });
        if (!has_failed || job.kind != core::DiskJob::Kind::kFlush || id.step <= keeper_of(host).on_disk().step) {
            throw Violation(Invariant::kNothingGivenUp, host.name + " has removed " + wire::to_text(id));
        }
        ++counts_.excused_removals;
    }
}

// True if the disk has hung for a minute, and the keeper would otherwise keep this part for a write.
bool SnapshotWorld::waits_for_hung_disk(const Host& host, const wire::PartName& name) const {
    if (!keeper_of(host).running_job() || !host.job_hangs_since || now_ <= *host.job_hangs_since + kHungWrite) {
        return false;
    }
    core::SnapshotKeeper without_hang = keeper_of(host);
    return !without_hang.drop(name, false, *host.job_hangs_since);
}

void SnapshotWorld::write_later(Host& host) {
    const double hang = std::max(seconds(host.disk_hung_until - now_), 0.0);
    host.job_hangs_since = hang > 0 ? std::optional(now_) : std::nullopt;
    after(hang + write_seconds() / kPiecesOfShare, [this, &host, number = host.job_number] {
        if (number == host.job_number) {
            write_some(host);
        }
    });
}

// A job's parts grow side by side. Hosts that write the replicated part add up, and those of another part do not.
void SnapshotWorld::write_some(Host& host) {
    if (now_ < host.disk_full_until) {
        print(host.name + " finds its disk full");
        host.failed_writes.insert(keeper_of(host).running_job()->subject);
        return end_job(host, "the disk is full");
    }
    const std::vector<core::DiskJob::Part>& parts = keeper_of(host).running_job()->parts;
    const double piece = host.disk_speed * write_seconds() / kPiecesOfShare;
    double job_bytes = 0;
    for (const core::DiskJob::Part& part : parts) {
        job_bytes += bytes_per_writer(part.name);
    }
    double done_bytes = 0;
    bool is_done = true;
    for (const auto& [name, fd] : parts) {
        File& file = disk_of(host)[name];
        if (file.writer == nullptr || file.writer->job_number != file.job_number) {
            file = {&host, host.job_number, file.content ? file.done_bytes : 0, file.content};
        }
        const bool is_replicated = name.index == name.snapshot.replicated_index();
        if (file.writer == &host || (is_replicated && without_ != Without::kDividedReplicatedPart)) {
            file.done_bytes = std::min(file.done_bytes + piece * bytes_per_writer(name) / job_bytes, bytes_of(name));
        }
        if (!file.content && file.done_bytes >= bytes_of(name)) {
            print(host.name + " has written " + wire::to_text(name));
            failed_.erase(name.snapshot);
            file.content = host.memory.contains(name) ? host.memory.at(name) : kReusedMemory;
        }
        done_bytes += file.done_bytes;
        is_done = is_done && file.content;
    }
    perform(host, host.table->on_progress(series_, static_cast<std::uint64_t>(done_bytes), now_));
    if (!is_done) {
        return write_later(host);
    }
    end_job(host, "");
}

// Returns the snapshots of the present training of which the nodes and spares have all parts. No round looks to the
// spares for a snapshot that has never counted.
std::vector<wire::SnapshotId> SnapshotWorld::whole_snapshots(bool counts_memory, const Host* lost) {
    std::map<wire::SnapshotId, std::uint64_t> found;  // a bit for each part
    const auto add_parts = [this, &found, counts_memory](const Host& host, bool is_spare) {
        const auto add = [this, &found, is_spare](const wire::PartName& name, bool is_there) {
            if (is_there && (!is_spare || have_counted_.contains(name.snapshot))) {
                found[name.snapshot] |= 1U << name.index;
            }
        };
        for (const auto& [name, file] : host.own_disk) {
            add(name, file.content.has_value());
        }
        for (const auto& [name, content] : host.memory) {
            add(name, counts_memory);
        }
    };
    for (const auto& [name, file] : shared_disk_) {
        found[name.snapshot] |= file.content ? 1U << name.index : 0;
    }
    for (const Host* const host : present_hosts()) {
        if (host != lost) {
            add_parts(*host, std::ranges::count(spares_, host) > 0);
        }
    }
    std::vector<wire::SnapshotId> whole;
    for (const auto& [id, parts] : found) {
        const std::uint64_t all_parts =
            (has(Layout::kHasOwnParts) ? id.world_size : 0) + (has(Layout::kHasReplicatedPart) ? 1 : 0);
        const bool is_whole = static_cast<std::uint64_t>(std::popcount(parts)) == all_parts;
        if (is_whole && !failed_.contains(id) && id.key == series_.training) {
            whole.push_back(id);
        }
    }
    return whole;
}

std::uint64_t SnapshotWorld::best_step(bool counts_memory, const Host* lost) {
    std::uint64_t best = 0;
    for (const wire::SnapshotId& id : whole_snapshots(counts_memory, lost)) {
        best = std::max(best, id.step);
    }
    return best;
}

// A snapshot is owed if it has ever counted, and loads at this round's size.
void SnapshotWorld::check_choice(const wire::SnapshotId& chosen) {
    ++counts_.checked_rounds;
    const bool loads_at_any_size = has(Layout::kAnyWorldSize) || !has(Layout::kHasOwnParts);
    for (const wire::SnapshotId& id : whole_snapshots(true)) {
        const bool fits = loads_at_any_size || id.world_size == nodes_.size() * ranks_per_node_;
        if (id.step <= chosen.step || !fits || !have_counted_.contains(id)) {
            continue;
        }
        const auto is_its_part = [&id](const auto& entry) {
            return entry.first.snapshot == id;
        };
        const bool is_known_to_round = std::ranges::any_of(nodes_, [this, &is_its_part](Host* host) {
            return std::ranges::any_of(host->memory, is_its_part) ||
                   std::ranges::any_of(disk_of(*host), [&is_its_part](const auto& file) {
                       return is_its_part(file) && file.second.content;
                   });
        });
        if (mark_.training == 0 || chosen.step < mark_.step || is_known_to_round) {
            throw Violation(Invariant::kNothingPassedOver, "the round passes over " + wire::to_text(id));
        }
        ++counts_.rounds_excused_by_restart;
        return;
    }
}

// While nodes leave they take no copies, so the loss of a further node may then cost steps.
SnapshotWorld::Safety SnapshotWorld::safety() {
    Safety steps{best_step(true)};
    for (std::size_t node = 0; is_training_ && node < nodes_.size(); ++node) {
        steps.push_back(best_step(true, nodes_[node]));
    }
    return steps;
}

// A drop may cost steps in two cases only, and both are counted.
void SnapshotWorld::drop_and_check(Host& host, const wire::PartName& name) {
    ++counts_.drops;
    auto part = host.memory.extract(name);
    const Safety after = safety();
    if (std::ranges::min(after) >= name.snapshot.step) {  // this usual case needs no second search
        return;
    }
    host.memory.insert(std::move(part));
    const Safety before = safety();
    host.memory.erase(name);
    if (after == before) {
        return;
    }
    // A node gives up a snapshot that it could not write, so that snapshots go on.
    if (host.failed_writes.contains(name.snapshot)) {
        ++counts_.drops_excused_by_write;
        return;
    }
    // If the newest snapshot lacks a copy, one that is complete on the nodes' own disks is as safe as one can get.
    if (failed_copies_.contains(counted_) && best_step(false) >= name.snapshot.step) {
        ++counts_.drops_excused_by_copy;
        return;
    }
    const auto index = std::ranges::mismatch(before, after).in1 - before.begin();
    throw Violation(Invariant::kNothingGivenUp, host.name + " has dropped " + wire::to_text(name) +
                                                    ", which costs that step in case " + std::to_string(index));
}

void SnapshotWorld::check_status() {
    const std::uint64_t share = keeper_of(*nodes_.front()).share_on_disk().step;
    const bool have_all_written = std::ranges::all_of(
        nodes_, [this, share](const Host* host) { return keeper_of(*host).share_on_disk().step == share; });
    const std::uint64_t shown = have_all_written && share > 0 ? share : keeper_of(*nodes_.front()).on_disk().step;
    if (shown > best_step(false)) {
        throw Violation(Invariant::kLinesAreTrue, "the status has step " + std::to_string(shown) + " on disk");
    }
}

}  // namespace ddl::sim
