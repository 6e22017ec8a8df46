// What an agent does with the parts of one training's snapshots: which it writes, in which order, which it lets go of,
// and which files it removes.
//
// Pure. SeriesTable reports each event, and then asks for the next job and for warnings. One job runs at a time.
// A snapshot is *queued* while it waits for the disk or is being written, and its parts cannot be dropped meanwhile.
// A node's *share* of a snapshot is its own ranks' parts and the replicated part. Shares go before copies.
//
//   event                      effect on the queue
//   notice of a stop           adds the newest snapshot that counts
//   long wait for a round      adds that snapshot too, until a round begins
//   commit                     does as the order says; adds older snapshots that the new one does not replace
//   a write has failed         removes that snapshot, with a warning
//   drop while the disk hangs  removes that snapshot, and cancels its write
//   reject                     removes that snapshot; a job moves it out of the way
//   preserve                   adds that snapshot; a job marks it first
//   retire, end                adds all that is held; after retire the memory is then freed
//   end of a finished training removes all but the preserved snapshot; a job removes the files
//   stop writing               empties the queue for good
//
// Further jobs only remove files: of a cancelled write, of snapshots that are no longer kept, and fragments at the end.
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
        bool is_about_job = false;                         // the other nodes are likely to have the same warning
        wire::EventKind kind = wire::EventKind::kWarning;  // kSaid stays out of the job's history
    };

    SnapshotKeeper(std::string directory, const StopLimits& limits, Round round, Instant now);

    // Requests of the workers.
    void hold(const wire::PartName& name, std::uint64_t bytes);
    // False: the part is still needed for a write. `is_forced`: the memory is needed more than that write.
    [[nodiscard]] bool drop(const wire::PartName& name, bool is_forced, Instant now);
    void commit(const wire::SnapshotId& id, const wire::CommitTerms& terms);
    void flush(const wire::SnapshotId& id, Instant now);  // a library of 0.3.0 sends this, and no commit
    void reject(const wire::SnapshotId& id);
    void preserve(const wire::SnapshotId& id);  // its resume has differed; each round tries the write once
    // Records that `newest` is complete on disk. The next job removes all earlier snapshots except those in `older`.
    void keep_on_disk(const wire::SnapshotId& newest, std::vector<wire::SnapshotId> older);
    void on_observed(const wire::SnapshotId& id);  // a rank has noted a step after the snapshot of this run and step
    [[nodiscard]] LoadFailures& loads() {
        return loads_;
    }

    // Events of the agent.
    void begin_round(Round round);
    void on_long_wait();                          // no round runs, so nothing replaces the copies of a lost node
    void on_notice(Duration left, Instant now);   // the job may be stopped when that time is over
    void on_leaving(Duration left, Instant now);  // the same, and this node will not stay
    void set_retiring(bool is_retiring);          // while true, all parts are written and then leave the memory
    void write_all_and_end();
    void remove_all_and_end(const wire::SnapshotId& finished);
    void stop_writing();

    // The disk. A job's parts have no descriptors yet. A cancelled job is to be killed, and ends as any other.
    [[nodiscard]] std::optional<DiskJob> start_job(Instant now);
    [[nodiscard]] bool is_job_cancelled() const {
        return running_ && running_->is_cancelled;
    }
    void on_progress(std::uint64_t bytes_done, Instant now);
    void on_job_ended(const std::string& error, Instant now);  // the error is empty on success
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
    // The newest snapshot of which this node has written all that it held.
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
    // The newest snapshot of this round of which this node has written its share. It is on disk if all nodes have.
    [[nodiscard]] wire::SnapshotId share_on_disk() const {
        return share_written_.generation == round_.generation ? share_written_ : wire::SnapshotId();
    }
    [[nodiscard]] std::optional<Duration> write_time() const;  // for the share of the newest snapshot
    [[nodiscard]] Duration disk_age(Instant now) const {
        return now - share_written_at_;
    }
    [[nodiscard]] SavedWork saved_work() const;
    // A line on what a new launch will find; it is empty if nothing was written. It promises a whole snapshot only
    // if this node has seen to every part.
    [[nodiscard]] std::string closing_line() const;

private:
    enum class Reason : std::uint8_t {
        kPeriodic,
        kRetry,     // the periodic write before this one has not become complete on all nodes
        kNotice,    // this node has queued it by itself, when it got a notice
        kStop,      // all nodes have queued it before a stop
        kRescue,    // the snapshot after it does not replace it, or it is preserved
        kWait,      // the job waits for its next round
        kLeftover,  // it is not known to count, so it comes last
    };
    struct Part {
        std::uint64_t bytes = 0;
        bool is_written = false;
    };
    struct Held {
        std::map<std::uint64_t, Part> parts;  // by index
        Round round;                          // the last one in which a part came
        std::optional<Reason> queued;
    };
    struct Running {
        DiskJob job;
        Instant started_at{};
        Instant progress_at{};
        bool writes_share = false;
        bool is_during_wait = false;  // it may be cut short, so it must not postpone the periodic write
        std::uint64_t bytes = 0;
        std::uint64_t bytes_done = 0;
        bool is_cancelled = false;
        bool has_moved_part = false;  // the job reads memory that a worker may give back; a failure is then retried
        bool was_called_hung = false;
    };
    struct Notice {
        Instant deadline;
        Instant cheap_switch_until;  // giving up the writes until then wastes little time
    };

    [[nodiscard]] wire::SnapshotId newest_that_counts() const;
    [[nodiscard]] Notice notice_from(Duration left, Instant now) const;
    [[nodiscard]] std::vector<DiskJob::Part> unwritten(const wire::SnapshotId& id, bool only_share) const;
    [[nodiscard]] std::uint64_t bytes_of(const std::vector<DiskJob::Part>& parts) const;
    [[nodiscard]] std::uint64_t share_bytes() const;
    [[nodiscard]] bool can_wait(const wire::SnapshotId& id) const;
    [[nodiscard]] bool has_whole_share(const wire::SnapshotId& id) const;
    [[nodiscard]] static bool is_in_share(const wire::PartName& name, const Held& held);

    void queue(const wire::SnapshotId& id, Reason reason);
    void queue_all();
    void unqueue(const wire::SnapshotId& id);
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

    // The memory.
    std::map<wire::SnapshotId, Held> held_;
    std::set<wire::SnapshotId> rejected_;
    wire::SnapshotId committed_;

    // The disk.
    wire::SnapshotId keep_;
    std::vector<wire::SnapshotId> older_;
    std::set<wire::PartName> files_;         // this node's jobs were to write these, and they may still be there
    std::vector<wire::PartName> cancelled_;  // writes of these were killed, and may have left files
    bool is_prune_due_ = false;
    bool is_tidy_due_ = false;
    wire::SnapshotId last_periodic_;
    wire::SnapshotId periodic_before_last_;
    wire::SnapshotId share_before_periodic_;  // share_written_ when the last periodic write was ordered
    std::set<wire::SnapshotId> rescued_;      // the newest few that were queued with kRescue
    wire::SnapshotId preserved_;
    bool has_preserved_in_round_ = false;
    wire::SnapshotId share_written_;
    std::set<std::uint64_t> parts_written_;  // of that snapshot, with the copies
    Instant share_written_at_;               // when its write began; before any, when the training did
    wire::SnapshotId written_;
    wire::SnapshotId note_due_;   // this snapshot has observations that are not on disk yet
    std::deque<DiskJob> chores_;  // marks, rejections and the final removal, which go before any write
    std::optional<Running> running_;
    Instant idle_since_;
    Duration busy_time_{};  // spent on writes since the last periodic one was ordered
    WriteSpeed speed_;
    std::string last_error_;
    bool has_warned_of_notice_ = false;

    // The end.
    std::optional<Notice> notice_;
    bool is_leaving_ = false;
    bool is_retiring_ = false;
    bool is_ending_ = false;
    bool has_stopped_writing_ = false;
};

}  // namespace ddl::core
