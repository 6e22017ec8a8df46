#include "core/snapshots/keeper.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::core {
namespace {

using wire::DiskOrder;
using wire::SnapshotId;

// After a write the disk rests nine times as long, so that periodic writes take at most a tenth of the time.
constexpr int kIdleTimesPerWrite = 9;
// Abandoning a write for a newer snapshot is cheap until the write has run for a twentieth of the notice period.
constexpr int kCheapSwitchesPerNotice = 20;
// A write that makes no progress for this long counts as hung.
constexpr auto kHungWrite = std::chrono::seconds(60);
constexpr auto kSpeedIsKnownAfter = std::chrono::seconds(5);
// The first snapshot whose share is at least this large is written at once. That measures the disk's speed, so the user
// is warned early if the notice period is too short for a write.
constexpr std::uint64_t kLargeShareBytes = std::uint64_t{1} << 30U;
// A retried write keeps at most this many rescued snapshots, which are older snapshots that newer ones do not replace.
// Without a limit they would fill this disk while another node's disk keeps failing.
constexpr std::size_t kMaxRescuesKeptByRetry = 3;

bool is_write(const DiskJob& job) {
    return job.kind == DiskJob::Kind::kFlush || job.kind == DiskJob::Kind::kLast;
}

std::string snapshot_of_step(const SnapshotId& id) {
    return "the snapshot of step " + std::to_string(id.step);
}

}  // namespace

SnapshotKeeper::SnapshotKeeper(std::string directory, const StopLimits& limits, Round round, Instant now)
    : directory_(std::move(directory)), limits_(limits), round_(round), share_written_at_(now), idle_since_(now) {
}

// ---- requests of the workers --------------------------------------------------------------------------------------

void SnapshotKeeper::hold(const wire::PartName& name, std::uint64_t bytes) {
    Held& held = held_[name.snapshot];
    held.round = round_;
    held.parts[name.index].bytes = bytes;
    if (running_ && std::ranges::count(running_->job.parts, name, &DiskJob::Part::name) > 0) {
        running_->has_moved_part = true;
    }
}

bool SnapshotKeeper::drop(const wire::PartName& name, bool is_forced, Instant now) {
    const auto found = held_.find(name.snapshot);
    if (found == held_.end()) {
        return true;
    }
    const bool is_being_moved =
        std::ranges::count(chores_, name.snapshot, &DiskJob::subject) > 0 ||
        (running_ && running_->job.kind == DiskJob::Kind::kReject && running_->job.subject == name.snapshot);
    const bool disk_hangs = running_ && now > running_->progress_at + kHungWrite;
    // A leaving node may rely on this node to keep the parts of the committed snapshot.
    const bool may_be_handed_over = notice_ && name.snapshot == committed_;
    if (!is_forced && (may_be_handed_over || ((found->second.queued || is_being_moved) && !disk_hangs))) {
        return false;
    }
    check_for_hang(now);
    if ((name.snapshot == preserved_ || name.snapshot == last_finite_) && found->second.queued) {
        on_failed({.subject = name.snapshot}, "its buffer was reused before it was written");
    }
    unqueue(name.snapshot);
    found->second.parts.erase(name.index);
    if (found->second.parts.empty()) {
        held_.erase(found);
    }
    return true;
}

void SnapshotKeeper::commit(const SnapshotId& id, const wire::CommitTerms& terms) {
    const SnapshotId before = std::exchange(committed_, id);
    rescue_what_is_not_replaced(before, terms.is_less_safe);
    // The commit is a repeat: another rank of this node has sent it, or a round has resumed from this snapshot.
    if (id == before) {
        return;
    }
    has_made_room_ = false;
    for (auto& [older, held] : held_) {
        // A write that this node queued at a notice continues only under kWriteNext. Otherwise the ranks chose to
        // abandon it, or voted before the notice came; in both cases the other nodes write `id` first.
        const bool gives_way = held.queued == Reason::kNotice ? terms.order != DiskOrder::kWriteNext
                                                              : terms.order == DiskOrder::kWriteInstead;
        if (older != id && held.queued && held.queued != Reason::kRescue && gives_way) {
            unqueue(older);
        } else if (held.queued == Reason::kNotice) {
            held.queued = Reason::kStop;
        }
    }
    if (terms.order == DiskOrder::kPeriodicWrite) {
        queue(id, last_periodic_.run == id.run && keep_ < last_periodic_ ? Reason::kRetry : Reason::kPeriodic);
        periodic_before_last_ = std::exchange(last_periodic_, id);
        share_before_periodic_ = share_written_;
        busy_time_ = {};
    } else if (terms.order != DiskOrder::kNone || notice_) {
        queue(id, Reason::kStop);
    }
    if (!is_leaving_) {
        notice_.reset();
    }
}

// Queues the older snapshots that the newly committed one does not replace. A job that has gone back to an earlier
// step, or that runs at another world size, may need such a snapshot again.
void SnapshotKeeper::rescue_what_is_not_replaced(const SnapshotId& before, bool is_less_safe) {
    const SnapshotId& successor = committed_;
    for (const auto& [id, held] : held_) {
        const bool may_count = id == before || id.run != successor.run;
        const bool is_bound_to_size = id.has(SnapshotId::kHasOwnParts) && !id.has(SnapshotId::kAnyWorldSize);
        const bool is_replaced = id.step <= successor.step && !is_less_safe && !successor.has(SnapshotId::kNotFinite) &&
                                 (id.world_size == successor.world_size || !is_bound_to_size);
        if (id != successor && may_count && !is_replaced) {
            queue(id, Reason::kRescue);
            rescued_.insert(id);
        }
    }
    while (rescued_.size() > kMaxRescuesKeptByRetry) {
        rescued_.erase(rescued_.begin());
    }
}

void SnapshotKeeper::reject(const SnapshotId& id) {
    unqueue(id);
    rejected_.insert(id);
    if (share_written_ == id) {
        share_written_ = {};
    }
    chores_.push_back({DiskJob::Kind::kReject, directory_, id});
}

// The snapshot is marked as preserved before its parts are written, so that another node that shares the directory does
// not remove the parts meanwhile.
void SnapshotKeeper::preserve(const SnapshotId& id) {
    if (id && !std::exchange(has_preserved_in_round_, true)) {
        preserved_ = id;
        chores_.push_back({DiskJob::Kind::kMark, directory_, id});
        queue(id, Reason::kRescue);
    }
}

void SnapshotKeeper::preserve_last_finite(const SnapshotId& id) {
    if (std::exchange(last_finite_, id) != id) {
        chores_.push_back(
            {.kind = DiskJob::Kind::kMark, .directory = directory_, .subject = id, .is_last_finite = true});
        queue(id, Reason::kRescue);
    }
}

void SnapshotKeeper::keep_on_disk(const SnapshotId& newest, std::vector<SnapshotId> older) {
    // Schedule the removal of snapshots that are no longer kept. If `older` is empty, the ranks keep no series of older
    // snapshots from which one could have been dropped, so no removal is needed.
    is_prune_due_ = !older.empty() && (is_prune_due_ || newest != keep_);
    keep_ = newest;
    older_ = std::move(older);
}

// A periodic write that is not known to be complete is given up too. The ranks take no further snapshot, so they would
// never agree that it replaces the older one. If no snapshot is complete on disk yet, that write is the one that stays.
void SnapshotKeeper::make_room_for_final_save(std::uint64_t free_bytes) {
    // Nodes that share a directory must keep the same snapshot, or each would remove the other's.
    const bool is_only_node = round_.ranks >= share_written_.world_size;
    const SnapshotId complete = is_only_node ? saved_work().complete : keep_;
    if (free_bytes >= kRoomInWrites * snapshot_bytes() || !complete || loads_.is_in_doubt(complete) ||
        has_stopped_writing_ || std::exchange(has_made_room_, true)) {
        return;
    }
    DiskJob job{.kind = DiskJob::Kind::kRemoveUnkept, .directory = directory_, .subject = complete, .keep = complete};
    job.first_rank = round_.first_rank;
    if (last_periodic_ > complete && last_periodic_ != preserved_ && last_periodic_ != last_finite_ &&
        !rescued_.contains(last_periodic_) && !notice_) {
        job.given_up = last_periodic_;
        give_up_write(last_periodic_);
    }
    older_.clear();
    is_prune_due_ = false;
    chores_.push_back(std::move(job));
}

bool SnapshotKeeper::is_making_room() const {
    return has_made_room_ && running_ && (running_->job.is_cleanup() || !chores_.empty());
}

// Cancels the write of the snapshot, and forgets which of its parts are on disk.
void SnapshotKeeper::give_up_write(const SnapshotId& id) {
    unqueue(id);
    if (const auto held = held_.find(id); held != held_.end()) {
        for (auto& [index, part] : held->second.parts) {
            part.is_written = false;
        }
    }
    for (SnapshotId* const known : {&share_written_, &written_, &note_due_}) {
        *known = *known == id ? SnapshotId() : *known;
    }
}

// The ranks send their observations of the steps after a snapshot when its write has already begun. So a separate,
// later job has to write the observations.
void SnapshotKeeper::on_observed(const SnapshotId& id) {
    for (const wire::PartName& file : files_) {
        if (file.snapshot.run == id.run && file.snapshot.step == id.step) {
            note_due_ = file.snapshot;
        }
    }
}

// ---- events of the agent ------------------------------------------------------------------------------------------

void SnapshotKeeper::begin_round(Round round) {
    round_ = round;
    has_preserved_in_round_ = false;
    loads_.begin_round();
    notice_.reset();
    // Cancel the writes that were queued during the wait for this round. Resuming restores the backup copies in memory,
    // and a running write would delay the new round's snapshots.
    for (const auto& [id, held] : held_) {
        if (held.queued == Reason::kWait) {
            unqueue(id);
        }
    }
}

void SnapshotKeeper::on_long_wait() {
    queue(newest_that_counts(), Reason::kWait);
}

void SnapshotKeeper::on_notice(Duration left, Instant now) {
    if (!is_leaving_ && (!notice_ || notice_->deadline < now)) {
        notice_ = notice_from(left, now);
    }
    queue(newest_that_counts(), Reason::kNotice);
}

void SnapshotKeeper::on_leaving(Duration left, Instant now) {
    if (!std::exchange(is_leaving_, true)) {
        notice_ = notice_from(left, now);
        queue(newest_that_counts(), Reason::kNotice);
    }
}

SnapshotKeeper::Notice SnapshotKeeper::notice_from(Duration left, Instant now) const {
    const Instant writes_since = running_ && running_->writes_share ? running_->started_at : now;
    return {now + left, writes_since + left / kCheapSwitchesPerNotice};
}

void SnapshotKeeper::set_retiring(bool is_retiring) {
    if (!std::exchange(is_retiring_, is_retiring) && is_retiring) {
        queue_all();
    }
}

void SnapshotKeeper::write_all_and_end() {
    is_ending_ = true;
    is_retiring_ = false;
    is_tidy_due_ = !held_.empty();
    // Report a repeated error again, because a failed write now loses the snapshot.
    last_error_.clear();
    // Mark the newest snapshot's parts as unwritten, because somebody may have removed their files since the last
    // periodic write. The disk job skips the files that still exist.
    const bool is_writing = running_ && !running_->job.is_cleanup();
    if (const auto newest = held_.find(newest_that_counts()); newest != held_.end() && !is_leaving_ && !is_writing) {
        for (auto& [index, part] : newest->second.parts) {
            part.is_written = false;
        }
    }
    queue_all();
    if (!note_due_ && !loads_.failed_rounds().empty()) {
        note_due_ = newest_that_counts();
    }
}

void SnapshotKeeper::remove_all_and_end(const SnapshotId& finished) {
    is_ending_ = true;
    is_retiring_ = false;
    for (const auto& [id, held] : held_) {
        if (id != preserved_ && id != last_finite_) {
            unqueue(id);
        }
    }
    note_due_ = share_written_ = {};
    chores_.push_back({DiskJob::Kind::kRemove, directory_, finished, keep_});
    // The training has ended without finite weights. It may have begun to diverge long before, so older snapshots stay.
    if (last_finite_ && (committed_ == last_finite_ || committed_.has(SnapshotId::kNotFinite))) {
        chores_.back().older = older_;
        chores_.back().older.push_back(keep_);
    }
}

void SnapshotKeeper::stop_writing() {
    has_stopped_writing_ = true;
    for (const auto& [id, held] : held_) {
        unqueue(id);
    }
}

// ---- the queue ----------------------------------------------------------------------------------------------------

// Returns the committed snapshot. If this node holds none, it returns the oldest held snapshot that was not rejected,
// because that one is the most likely to be complete.
SnapshotId SnapshotKeeper::newest_that_counts() const {
    if (held_.contains(committed_) && !rejected_.contains(committed_)) {
        return committed_;
    }
    const auto usable = std::ranges::find_if(held_, [this](const auto& one) { return !rejected_.contains(one.first); });
    return usable == held_.end() ? SnapshotId() : usable->first;
}

bool SnapshotKeeper::is_in_share(const wire::PartName& name, const Held& held) {
    const auto& [generation, first, count] = held.round;
    return name.index == name.snapshot.replicated_index() || (name.index >= first && name.index < first + count);
}

// Whether this node holds every part of its share. Parts may be missing if the snapshot is still being taken, or if
// some were dropped to free memory.
bool SnapshotKeeper::has_whole_share(const SnapshotId& id) const {
    const Held& held = held_.at(id);
    const std::uint64_t end = std::min(held.round.first_rank + held.round.ranks, id.world_size);
    for (std::uint64_t rank = held.round.first_rank; id.has(SnapshotId::kHasOwnParts) && rank < end; ++rank) {
        if (!held.parts.contains(rank)) {
            return false;
        }
    }
    return !id.has(SnapshotId::kHasReplicatedPart) || held.parts.contains(id.replicated_index());
}

std::vector<DiskJob::Part> SnapshotKeeper::unwritten(const SnapshotId& id, bool only_share) const {
    std::vector<DiskJob::Part> parts;
    const Held& held = held_.at(id);
    for (const auto& [index, part] : held.parts) {
        if (!part.is_written && (!only_share || is_in_share({id, index}, held))) {
            parts.push_back({{id, index}});
        }
    }
    return parts;
}

std::uint64_t SnapshotKeeper::bytes_of(const std::vector<DiskJob::Part>& parts) const {
    std::uint64_t bytes = 0;
    for (const DiskJob::Part& part : parts) {
        bytes += held_.at(part.name.snapshot).parts.at(part.name.index).bytes;
    }
    return bytes;
}

std::uint64_t SnapshotKeeper::share_bytes() const {
    // Use the largest share of all held snapshots, because the newest snapshot may still lack parts.
    std::uint64_t largest = 0;
    for (const auto& [id, held] : held_) {
        std::uint64_t bytes = 0;
        for (const auto& [index, part] : held.parts) {
            bytes += is_in_share({id, index}, held) ? part.bytes : 0;
        }
        largest = std::max(largest, bytes);
    }
    return largest;
}

// Estimates the size of a whole snapshot, assuming that the ranks of other nodes have parts like those of this node.
std::uint64_t SnapshotKeeper::snapshot_bytes() const {
    const auto held = held_.find(newest_that_counts());
    if (held == held_.end()) {
        return 0;
    }
    const SnapshotId& id = held->first;
    std::uint64_t replicated = 0;
    std::uint64_t own = 0;
    for (const auto& [index, part] : held->second.parts) {
        (index == id.replicated_index() ? replicated : own) += is_in_share({id, index}, held->second) ? part.bytes : 0;
    }
    return replicated + own * id.world_size / std::max<std::uint64_t>(held->second.round.ranks, 1);
}

void SnapshotKeeper::queue(const SnapshotId& id, Reason reason) {
    if (has_stopped_writing_ || !held_.contains(id) || rejected_.contains(id) || unwritten(id, false).empty()) {
        return;
    }
    if (Held& held = held_.at(id); !held.queued || held.queued == Reason::kWait || reason == Reason::kRescue) {
        held.queued = reason;
    }
    // Cancel a less urgent running write, so that this node's share of `id` is written first. The snapshot of the
    // cancelled write stays queued.
    if (running_ && is_write(running_->job) && (!running_->writes_share || can_wait(running_->job.subject)) &&
        !can_wait(id) && !unwritten(id, true).empty()) {
        running_->is_cancelled = true;
    }
}

// Whether writing this queued snapshot has low priority, because the next launch will most likely not resume from it.
bool SnapshotKeeper::can_wait(const SnapshotId& id) const {
    const bool is_overtaken = id.world_size != committed_.world_size && id.step <= committed_.step;
    return is_overtaken || (held_.contains(id) && held_.at(id).queued == Reason::kLeftover);
}

// Queues the committed snapshot and the newer ones. The ranks may have committed a newer snapshot without this node
// hearing of it, and it may be the only one that the other nodes still hold.
void SnapshotKeeper::queue_all() {
    const SnapshotId newest = newest_that_counts();
    for (const auto& [id, held] : held_) {
        const bool has_all_ranks = held.round.generation == id.generation && held.round.ranks == id.world_size;
        const bool was_cut_short = id != committed_ && has_all_ranks && !has_whole_share(id);
        if (id >= newest && !was_cut_short) {
            queue(id, id == newest ? Reason::kStop : Reason::kLeftover);
        }
    }
}

void SnapshotKeeper::unqueue(const SnapshotId& id) {
    if (const auto found = held_.find(id); found != held_.end()) {
        found->second.queued.reset();
    }
    if (running_ && running_->job.subject == id && !running_->job.parts.empty()) {
        running_->is_cancelled = true;
    }
}

// Gives up the writes that cannot finish before the scheduler's time limit. That limit is the only certain deadline.
// After a mere stop signal every write is tried, because SIGKILL may never follow.
void SnapshotKeeper::skip_what_misses_the_time_limit(Instant now) {
    if (!is_leaving_ || !share_written_ || !limits_.ends_at || *limits_.ends_at < now) {
        return;
    }
    // At the time limit the scheduler only sends SIGTERM, so the shutdown timeout is available too.
    const Duration left = *limits_.ends_at + limits_.shutdown_timeout - now;
    for (auto& [id, held] : held_) {
        if (held.queued && speed_.time_for(bytes_of(unwritten(id, true))) > left) {
            held.queued.reset();
            on_failed({.subject = id}, "that would take longer than the job's time limit allows");
        }
    }
}

// ---- jobs ---------------------------------------------------------------------------------------------------------

// Builds the job that writes `parts`, and chooses which files it keeps. Files newer than `keep_` normally stay, because
// they may form a complete snapshot that the ranks have not heard of. But if another node's disk always fails, no
// snapshot ever becomes complete, so a retry removes all but the last attempt to keep this disk from filling up. A
// retry still keeps rescued snapshots and those of earlier runs, which may be the only complete ones.
DiskJob SnapshotKeeper::write_job(const SnapshotId& id, std::vector<DiskJob::Part> parts) const {
    DiskJob job{DiskJob::Kind::kLast, directory_, id, loads_.is_in_doubt(keep_) ? SnapshotId() : keep_};
    job.parts = std::move(parts);
    job.older = older_;
    if (held_.at(id).queued == Reason::kRetry) {
        job.kind = DiskJob::Kind::kFlush;
        job.keep = keep_ ? keep_ : periodic_before_last_;
        job.complete_step = keep_.step;
        for (const SnapshotId& rescued : rescued_) {
            if (rescued.step > keep_.step) {
                job.older.insert(job.older.begin(), rescued);
            }
        }
        job.older.insert(job.older.begin(), {periodic_before_last_, share_before_periodic_});
    }
    return job;
}

// The node writes its own shares first, from the oldest snapshot on, so that all nodes complete the same one. Its
// copies of other nodes' parts follow, from the newest on. A second pass takes the snapshots that can wait.
std::optional<SnapshotKeeper::Running> SnapshotKeeper::next_write() const {
    for (const bool are_second : {false, true}) {
        SnapshotId newest;
        for (const auto& [id, held] : held_) {
            if (!held.queued || can_wait(id) != are_second) {
                continue;
            }
            if (std::vector<DiskJob::Part> share = unwritten(id, true); !share.empty()) {
                return Running{.job = write_job(id, std::move(share)), .writes_share = true};
            }
            newest = id;
        }
        if (newest) {
            return Running{write_job(newest, unwritten(newest, false))};
        }
    }
    return std::nullopt;
}

std::optional<SnapshotKeeper::Running> SnapshotKeeper::next_job() {
    if (!chores_.empty()) {
        DiskJob job = std::move(chores_.front());
        chores_.pop_front();
        if (job.kind == DiskJob::Kind::kReject && held_.contains(job.subject)) {
            job.parts = unwritten(job.subject, false);
        }
        return Running{std::move(job)};
    }
    std::optional<Running> write = next_write();
    // A write goes before the clean-up of cancelled writes, unless a cancelled write was for the same snapshot. The new
    // write would then have to wait for the claims on files that the cancelled one has left behind.
    const bool is_urgent = write && std::ranges::count(cancelled_, write->job.subject, &wire::PartName::snapshot) == 0;
    if (!cancelled_.empty() && !is_urgent) {
        DiskJob job{DiskJob::Kind::kRemoveCancelled, directory_, cancelled_.front().snapshot};
        job.cancelled = std::exchange(cancelled_, {});
        return Running{std::move(job)};
    }
    if (write) {
        is_prune_due_ = is_prune_due_ && write->job.keep != keep_;
        return write;
    }
    if (const SnapshotId id = std::exchange(note_due_, {})) {
        return Running{{DiskJob::Kind::kNote, directory_, id}};
    }
    if (is_retiring_ && !held_.empty() && last_error_.empty()) {
        held_.clear();
        return Running{{DiskJob::Kind::kFree, directory_}};
    }
    return next_cleanup();
}

// Returns the next job that only removes files, if one is due. A snapshot that is no longer kept is removed at once.
// Otherwise a user could choose it from the list of snapshots, only to see it deleted when the job stops.
std::optional<SnapshotKeeper::Running> SnapshotKeeper::next_cleanup() {
    if (held_.empty() || loads_.is_in_doubt(keep_)) {
        return std::nullopt;
    }
    // Remove nothing until this round has committed a snapshot. Until then the round may still read an older snapshot,
    // or its resume may be refused.
    const bool has_round_committed = committed_ > keep_ && committed_.generation == round_.generation;
    if (has_round_committed && !is_ending_ && std::exchange(is_prune_due_, false)) {
        DiskJob job{.kind = DiskJob::Kind::kRemoveUnkept,
                    .directory = directory_,
                    .subject = keep_,
                    .keep = keep_,
                    .older = older_};
        job.first_rank = round_.first_rank;
        job.next_write_bytes = share_bytes();
        return Running{std::move(job)};
    }
    if (std::exchange(is_tidy_due_, false) && share_written_) {
        return Running{{.kind = DiskJob::Kind::kRemoveFragments,
                        .directory = directory_,
                        .subject = share_written_,
                        .keep = keep_,
                        .older = older_}};
    }
    return std::nullopt;
}

std::optional<DiskJob> SnapshotKeeper::start_job(Instant now) {
    if (running_ || has_stopped_writing_) {
        return std::nullopt;
    }
    skip_what_misses_the_time_limit(now);
    running_ = next_job();
    if (!running_) {
        return std::nullopt;
    }
    running_->started_at = running_->progress_at = now;
    DiskJob& job = running_->job;
    running_->is_during_wait = is_write(job) && held_.at(job.subject).queued == Reason::kWait;
    running_->bytes = bytes_of(job.parts);
    for (const auto& [id, count] : loads_.failed_rounds()) {
        if ((is_ending_ || is_retiring_) && job.kind != DiskJob::Kind::kReject && !rejected_.contains(id)) {
            job.small_files.push_back({wire::failed_loads_name(id, count)});
        }
    }
    job.earlier.assign(files_.begin(), files_.end());
    std::erase_if(files_, [&job](const wire::PartName& name) { return is_obsolete(job, name.snapshot); });
    for (const DiskJob::Part& part : job.parts) {
        files_.insert(part.name);
    }
    return job;
}

void SnapshotKeeper::on_progress(std::uint64_t bytes_done, Instant now) {
    if (!running_) {
        return;
    }
    running_->progress_at = now;
    running_->bytes_done = std::min(bytes_done, running_->bytes);
    const Duration elapsed = now - running_->started_at;
    const bool was_on_disk = running_->job.subject == keep_;
    if (!running_->writes_share || was_on_disk || (elapsed < kSpeedIsKnownAfter && bytes_done < running_->bytes)) {
        return;
    }
    speed_.measure(running_->bytes_done, elapsed);
    if (has_warned_of_notice_ || is_leaving_ || is_ending_ || elapsed < std::chrono::seconds(1)) {
        return;
    }
    std::string text = short_notice_warning(directory_, speed_.time_for(running_->bytes).value_or(elapsed), limits_);
    if (!text.empty()) {
        has_warned_of_notice_ = true;
        warnings_.push_back({std::move(text), true});
    }
}

void SnapshotKeeper::on_job_ended(const std::string& error, Instant now) {
    if (!running_) {
        return;
    }
    if (error.empty() && !running_->is_cancelled) {
        on_progress(running_->bytes, now);
    }
    const Running ended = *std::exchange(running_, std::nullopt);
    if (is_write(ended.job) && !ended.is_during_wait) {
        idle_since_ = now;
        busy_time_ += now - ended.started_at;
    }
    if (ended.is_cancelled) {
        for (const DiskJob::Part& part : ended.job.parts) {
            cancelled_.push_back(part.name);
        }
        return;
    }
    if ((ended.has_moved_part && !error.empty()) || ended.job.kind == DiskJob::Kind::kNote || ended.job.is_cleanup()) {
        return;
    }
    if (!error.empty()) {
        on_failed(ended.job, error);
    } else if (is_write(ended.job)) {
        on_written(ended);
    }
}

void SnapshotKeeper::on_written(const Running& write) {
    const SnapshotId& id = write.job.subject;
    Held& held = held_.at(id);
    for (const DiskJob::Part& part : write.job.parts) {
        held.parts.at(part.name.index).is_written = true;
    }
    // A snapshot that no launch resumes unasked does not count as saved work.
    const bool is_whole = has_whole_share(id) && !id.has(SnapshotId::kNotFinite);
    if (is_whole && held.queued != Reason::kLeftover && id > share_written_) {
        share_written_ = id;
        share_written_at_ = write.started_at;
        parts_written_.clear();
    }
    for (const auto& [index, part] : held.parts) {
        if (id == share_written_ && part.is_written) {
            parts_written_.insert(index);
        }
    }
    if (unwritten(id, false).empty()) {
        held.queued.reset();
        written_ = is_whole ? std::max(written_, id) : written_;
        last_error_.clear();
    }
}

// Takes the snapshot of a failed job out of the queue, and warns. A queued snapshot cannot be dropped from memory, so
// leaving it queued would keep the training from taking further snapshots.
void SnapshotKeeper::on_failed(const DiskJob& job, const std::string& error) {
    const bool was_rescue = held_.contains(job.subject) && held_.at(job.subject).queued == Reason::kRescue;
    unqueue(job.subject);
    if (std::exchange(last_error_, error) == error && !was_rescue) {
        return;
    }
    std::string_view consequence = was_rescue ? "newer snapshots take its place in memory" : "it stays in memory";
    if (is_ending_ || is_leaving_) {
        consequence = "the next launch may go back to an older state";
    }
    if (job.subject == preserved_ || job.subject == last_finite_) {
        consequence = "it may not be preserved after all";
    }
    warnings_.push_back({concat({"cannot write ", snapshot_of_step(job.subject), " to ", printable(directory_), ": ",
                                 error, "; ", consequence}),
                         false, wire::EventKind::kWriteFailed});
}

void SnapshotKeeper::check_for_hang(Instant now) {
    if (running_ && now > running_->progress_at + kHungWrite && !std::exchange(running_->was_called_hung, true)) {
        warnings_.push_back({concat({"writing ", snapshot_of_step(running_->job.subject), " to ", printable(directory_),
                                     " has made no progress for a minute; later ones stay in memory"}),
                             false, wire::EventKind::kWriteFailed});
    }
}

// ---- questions ----------------------------------------------------------------------------------------------------

bool SnapshotKeeper::is_write_due(Duration interval, Instant now) const {
    const bool needs_measuring = !last_periodic_ && !write_time() && share_bytes() >= kLargeShareBytes;
    return needs_measuring || now - idle_since_ >= std::max(interval, kIdleTimesPerWrite * busy_time_);
}

// Estimates which writes would fit before a stop. If this node has no notice of a stop, it assumes one that arrives
// now.
wire::StopOutlook SnapshotKeeper::outlook(Instant now) const {
    std::uint64_t pending = 0;
    for (const auto& [id, held] : held_) {
        pending += held.queued ? bytes_of(unwritten(id, true)) : 0;
    }
    pending -= running_ && running_->writes_share ? std::min(pending, running_->bytes_done) : 0;
    const Notice notice = notice_.value_or(notice_from(limits_.shutdown_timeout, now));
    const Duration left = notice.deadline - now;
    return {.has_notice = notice_.has_value(),
            .has_no_time_for_both = pending > 0 && !speed_.surely_fits(pending + share_bytes(), left),
            .has_no_time_for_newer = !speed_.surely_fits(share_bytes(), left),
            .has_much_to_lose = pending > 0 && now > notice.cheap_switch_until};
}

std::optional<Duration> SnapshotKeeper::write_time() const {
    return speed_.time_for(share_bytes());
}

SavedWork SnapshotKeeper::saved_work() const {
    if (share_written_ <= keep_ || parts_written_.size() == share_written_.part_count()) {
        return {directory_, std::max(keep_, share_written_)};
    }
    return {directory_, keep_, share_written_, parts_written_};
}

std::string SnapshotKeeper::closing_line() const {
    const SnapshotId& id = share_written_;
    if (!id || !is_ending_) {
        return "";
    }
    if (id == keep_ || parts_written_.size() == id.part_count()) {
        return concat({"this node's snapshots up to step ", std::to_string(id.step), " are in ", printable(directory_),
                       "; a new launch can continue from there"});
    }
    return concat({"this node's share of ", snapshot_of_step(id), " is in ", printable(directory_),
                   "; keep it, because a new launch needs the shares of all nodes"});
}

}  // namespace ddl::core
