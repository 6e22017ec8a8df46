// Decides what an agent does with the parts of one training's snapshots: which parts it writes to disk and in which
// order, which it releases from memory, and which files it removes.
//
// This class does no I/O. SeriesTable reports each event, and then asks for the next disk job and for warnings. One job
// runs at a time. A snapshot is *queued* while it waits for the disk or is being written, and its parts cannot be
// dropped meanwhile. A node's *share* of a snapshot is its own ranks' parts and the replicated part. A node writes its
// share before its copies of other nodes' parts. A snapshot *counts* once the ranks have committed it.
//
//   event                      effect on the queue
//   notice of a stop           adds the newest snapshot that counts
//   long wait for a round      adds that snapshot too, until a round begins
//   commit                     follows the ranks' DiskOrder; adds older snapshots that the new one does not replace
//   a write has failed         removes that snapshot, with a warning
//   drop while the disk hangs  removes that snapshot, and cancels its write
//   reject                     removes that snapshot; a job moves it out of the way
//   preserve                   adds that snapshot; a job marks it first
//   finish on a full disk      removes a periodic write; a job removes all but the newest complete snapshot
//   retire, end                adds the snapshots in memory; retiring then frees that memory
//   end of a finished training removes all but the preserved snapshots; a job removes the files
//   stop writing               empties the queue for good
//
// Other jobs only remove files: the remains of a cancelled write, snapshots that are no longer kept, and incomplete
// snapshots when the training ends.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/snapshots/disk_job.hpp"
#include "core/snapshots/load_failures.hpp"
#include "core/snapshots/saved_work.hpp"
#include "core/snapshots/write_speed.hpp"
#include "wire/disk_order.hpp"
#include "wire/job_states.hpp"

namespace ddl::core {

class SnapshotKeeper {
public:
    // A round, and which of its ranks run on this node.
    struct Round {
        std::uint64_t generation = 0;
        std::uint64_t first_rank = 0;
        std::uint64_t ranks = 0;
    };
    struct Warning {
        std::string text;
        // Whether the other nodes are likely to have the same warning.
        bool is_about_job = false;
        // The kind under which the warning enters the job's history. A warning of kind kSaid is only printed.
        wire::EventKind kind = wire::EventKind::kWarning;
    };

    SnapshotKeeper(std::string directory, const StopLimits& limits, Round round, Instant now);

    // The following functions handle requests from the workers.
    void hold(const wire::PartName& name, std::uint64_t bytes);
    // Releases a part from memory. Returns false, and keeps the part, if it is still needed for a write. With
    // `is_forced`, the part is released anyway, because the worker needs the memory more than the write.
    [[nodiscard]] bool drop(const wire::PartName& name, bool is_forced, Instant now);
    void commit(const wire::SnapshotId& id, const wire::CommitTerms& terms);
    void reject(const wire::SnapshotId& id);
    // Marks the snapshot to be kept on disk, because the steps after resuming from it differed from the original steps.
    // Only the first call in each round has an effect.
    void preserve(const wire::SnapshotId& id);
    // Does the same for the last snapshot whose weights are finite, in place of an earlier such snapshot.
    void preserve_last_finite(const wire::SnapshotId& id);
    // Records that `newest` is complete on disk. The next job removes all earlier snapshots except those in `older`.
    void keep_on_disk(const wire::SnapshotId& newest, std::vector<wire::SnapshotId> older);
    // Records that a rank has sent an observation of a step after the snapshot with the run and step of `id`.
    void on_observed(const wire::SnapshotId& id);
    // Call it when the training has finished. If `free_bytes` is short for the program's final save, the next jobs
    // remove all snapshots but the newest complete one. is_making_room() holds until they have ended.
    void make_room_for_final_save(std::uint64_t free_bytes);
    [[nodiscard]] bool is_making_room() const;
    [[nodiscard]] LoadFailures& loads() {
        return loads_;
    }

    // The following functions handle events of the agent.
    void begin_round(Round round);
    // Queues the newest snapshot when no round has run for a while. Copies lost with a node are not replaced meanwhile,
    // so the snapshot is not safe in memory alone.
    void on_long_wait();
    // Handles a notice that the job may be stopped after the time `left`.
    void on_notice(Duration left, Instant now);
    // Handles the news that this node will certainly leave the job within the time `left`.
    void on_leaving(Duration left, Instant now);
    // While `is_retiring` is true, all parts are written to disk and then released from memory.
    void set_retiring(bool is_retiring);
    void write_all_and_end();
    void remove_all_and_end(const wire::SnapshotId& finished);
    void stop_writing();

    // Returns the next disk job, if one can start now. The caller must fill in the file descriptors of its parts. If
    // is_job_cancelled() becomes true, the caller must kill the job, and then call on_job_ended() as usual.
    [[nodiscard]] std::optional<DiskJob> start_job(Instant now);
    [[nodiscard]] bool is_job_cancelled() const {
        return running_ && running_->is_cancelled;
    }
    void on_progress(std::uint64_t bytes_done, Instant now);
    void on_job_ended(const std::string& error, Instant now);  // `error` is empty if the job has succeeded.
    void check_for_hang(Instant now);
    [[nodiscard]] std::vector<Warning> take_warnings() {
        return std::exchange(warnings_, {});
    }

    [[nodiscard]] const DiskJob* running_job() const {
        return running_ ? &running_->job : nullptr;
    }
    [[nodiscard]] bool has_retired() const {
        return is_retiring_ && held_.empty();
    }
    [[nodiscard]] bool is_write_due(Duration interval, Instant now) const;
    [[nodiscard]] wire::StopOutlook outlook(Instant now) const;
    // Returns the newest snapshot for which this node has written all the parts that it held.
    [[nodiscard]] const wire::SnapshotId& written() const {
        return written_;
    }
    [[nodiscard]] const wire::SnapshotId& preserved() const {
        return preserved_;
    }
    // The newest snapshot that the ranks know to be complete on disk.
    [[nodiscard]] const wire::SnapshotId& on_disk() const {
        return keep_;
    }
    [[nodiscard]] bool has_committed() const {
        return static_cast<bool>(committed_);
    }
    // Returns the newest snapshot of this round for which this node has written its share. That snapshot is complete on
    // disk only if all other nodes have written their shares too.
    [[nodiscard]] wire::SnapshotId share_on_disk() const {
        return share_written_.generation == round_.generation ? share_written_ : wire::SnapshotId();
    }
    // Estimates how long this node needs to write its share of a snapshot. Returns nullopt if no write was measured.
    [[nodiscard]] std::optional<Duration> write_time() const;
    [[nodiscard]] Duration disk_age(Instant now) const {
        return now - share_written_at_;
    }
    [[nodiscard]] SavedWork saved_work() const;
    // Returns a message that tells the user which snapshot a new launch will find, or "" if nothing was written. The
    // message promises a complete snapshot only if this node knows that every part is on disk.
    [[nodiscard]] std::string closing_line() const;

private:
    enum class Reason : std::uint8_t {
        kPeriodic,
        kRetry,     // The previous periodic write has not become complete on all nodes.
        kNotice,    // This node has queued the snapshot by itself, when it got notice of a stop.
        kStop,      // All nodes have queued the snapshot before a stop.
        kRescue,    // The next snapshot does not replace this snapshot, or this snapshot is preserved.
        kWait,      // The job has been waiting a while for its next round.
        kLeftover,  // The snapshot is not known to be committed, so it is written last.
    };
    struct Part {
        std::uint64_t bytes = 0;
        bool is_written = false;
    };
    struct Held {
        std::map<std::uint64_t, Part> parts;  // The key is the part's index.
        Round round;                          // The last round in which a part of this snapshot arrived.
        std::optional<Reason> queued;
    };
    struct Running {
        DiskJob job;
        Instant started_at{};
        Instant progress_at{};
        bool writes_share = false;
        // Whether the write began while the job waited for a round. The next round may cancel such a write, so it must
        // not postpone the next periodic write.
        bool is_during_wait = false;
        std::uint64_t bytes = 0;
        std::uint64_t bytes_done = 0;
        bool is_cancelled = false;
        // Whether a worker has replaced a part that this job reads. The worker may then free the old memory, so the job
        // is retried if it fails.
        bool has_moved_part = false;
        bool was_called_hung = false;
    };
    struct Notice {
        Instant deadline;
        // Until this time, abandoning the current write for a newer snapshot wastes little time.
        Instant cheap_switch_until;
    };

    [[nodiscard]] wire::SnapshotId newest_that_counts() const;
    [[nodiscard]] Notice notice_from(Duration left, Instant now) const;
    [[nodiscard]] std::vector<DiskJob::Part> unwritten(const wire::SnapshotId& id, bool only_share) const;
    [[nodiscard]] std::uint64_t bytes_of(const std::vector<DiskJob::Part>& parts) const;
    [[nodiscard]] std::uint64_t share_bytes() const;
    [[nodiscard]] std::uint64_t snapshot_bytes() const;
    [[nodiscard]] bool can_wait(const wire::SnapshotId& id) const;
    [[nodiscard]] bool has_whole_share(const wire::SnapshotId& id) const;
    [[nodiscard]] static bool is_in_share(const wire::PartName& name, const Held& held);

    void queue(const wire::SnapshotId& id, Reason reason);
    void queue_all();
    void unqueue(const wire::SnapshotId& id);
    void give_up_write(const wire::SnapshotId& id);
    void rescue_what_is_not_replaced(const wire::SnapshotId& before, bool is_less_safe);
    void skip_what_misses_the_time_limit(Instant now);

    [[nodiscard]] std::optional<Running> next_write() const;
    [[nodiscard]] std::optional<Running> next_job();
    [[nodiscard]] std::optional<Running> next_cleanup();
    [[nodiscard]] DiskJob write_job(const wire::SnapshotId& id, std::vector<DiskJob::Part> parts) const;
    void on_written(const Running& write);
    void on_failed(const DiskJob& job, const std::string& error);

    std::string directory_;
    StopLimits limits_;
    Round round_;
    LoadFailures loads_;
    std::vector<Warning> warnings_;

    // These members describe the snapshots in memory.
    std::map<wire::SnapshotId, Held> held_;
    std::set<wire::SnapshotId> rejected_;
    wire::SnapshotId committed_;

    // These members describe the snapshots on disk, and the disk jobs.
    wire::SnapshotId keep_;
    std::vector<wire::SnapshotId> older_;
    // The parts that this node's jobs were told to write, and whose files may still exist.
    std::set<wire::PartName> files_;
    // The parts whose writes were killed, and may have left unfinished files.
    std::vector<wire::PartName> cancelled_;
    bool is_prune_due_ = false;
    bool is_tidy_due_ = false;
    // Whether room has been made for the final save since the last commit.
    bool has_made_room_ = false;
    wire::SnapshotId last_periodic_;
    wire::SnapshotId periodic_before_last_;
    // The value that `share_written_` had when the last periodic write was ordered.
    wire::SnapshotId share_before_periodic_;
    // The newest few snapshots that were queued with Reason::kRescue.
    std::set<wire::SnapshotId> rescued_;
    wire::SnapshotId preserved_;
    bool has_preserved_in_round_ = false;
    wire::SnapshotId last_finite_;
    wire::SnapshotId share_written_;
    // The indexes of the parts of `share_written_` that this node has written, including copies of other nodes' parts.
    std::set<std::uint64_t> parts_written_;
    // When the write of `share_written_` began. Before the first write, this is when the training began.
    Instant share_written_at_;
    wire::SnapshotId written_;
    // A snapshot whose observations have not been written to disk yet.
    wire::SnapshotId note_due_;
    // The pending jobs that mark, reject or finally remove snapshots. They run before any write.
    std::deque<DiskJob> chores_;
    std::optional<Running> running_;
    Instant idle_since_;
    // The time spent on writes since the last periodic write was ordered.
    Duration busy_time_{};
    WriteSpeed speed_;
    std::string last_error_;
    bool has_warned_of_notice_ = false;

    // These members describe how the training stops or ends.
    std::optional<Notice> notice_;
    bool is_leaving_ = false;
    bool is_retiring_ = false;
    bool is_ending_ = false;
    bool has_stopped_writing_ = false;
};

}  // namespace ddl::core
