// Decides for all trainings of one agent which are held in memory, which are written and freed, and which are deleted.
//
// Pure. run::SnapshotService owns it, reports each event with the time, and performs the effects in their order. A
// *series* is the snapshots of one training in one directory, and has a SnapshotKeeper that orders its writes. A series
// that *retires* is written to disk and then freed. Any request for the series ends its retirement.
//
//   event                       effect on the series
//   a training resumes          those that have finished retire, and those that two rounds have not used
//   only other trainings poll   one that has been silent for long retires
//   memory is short             those that the round has not used yet retire, one after the other
//   another launch is joined    all keep their parts, but none stays owned or finished
//   the job ends                finished ones are deleted if the job has succeeded; the others are written
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/agent/agent_events.hpp"
#include "core/snapshots/keeper.hpp"
#include "core/snapshots/observations.hpp"
#include "core/snapshots/series_request.hpp"
#include "wire/job_note.hpp"

namespace ddl::core {

// The agent of rank 0 keeps a job note for each training, whose key ends with its SeriesId. The text is empty while the
// training runs. After finish() it has two lines: the name of the last snapshot, and the directory.
inline constexpr std::string_view kSeriesNotePrefix = "series/";

namespace series_effect {

// Keep the descriptor that has come with the request. The one that it replaces goes back with the answer.
struct HoldPart {
    SeriesKey series;
    wire::PartName part;
};
// Send the part's descriptor with the answer, and keep a duplicate unless the part is dropped.
struct SendPart {
    SeriesKey series;
    wire::PartName part;
    bool is_dropped = false;
};
// Run the job, and call on_job_ended() even if it cannot start. The parts of a job of kind kFree leave the memory.
struct StartJob {
    SeriesKey series;
    DiskJob job;
};
// Kill the series' job, and call on_job_ended() when it is gone. This effect may be repeated until then.
struct KillJob {
    SeriesKey series;
};
// Keep this owner file alive, with the lock that has come with the request.
struct TakeOwnership {
    SeriesKey series;
    std::string owner_file;
};
struct ReleaseOwnership {
    SeriesKey series;
};
// Close the parts, and end the job and the ownership, without any further call about them.
struct ForgetSeries {
    SeriesKey series;
};
// Tell other jobs through the owner file that this job is being stopped.
struct AnnounceEnd {
    SeriesKey series;
};
// The first snapshot counts that will outlive the job, so it now matters whether a stop signal reaches this agent.
struct CheckSignalPath {};
// Give this note to all agents of the job.
struct TellJob {
    wire::JobNote note;
};

}  // namespace series_effect

using SeriesEffect = std::variant<series_effect::HoldPart, series_effect::SendPart, series_effect::StartJob,
                                  series_effect::KillJob, series_effect::TakeOwnership, series_effect::ReleaseOwnership,
                                  series_effect::AnnounceEnd, series_effect::ForgetSeries,
                                  series_effect::CheckSignalPath, series_effect::TellJob, SnapshotKeeper::Warning>;
using SeriesEffects = std::vector<SeriesEffect>;

class SeriesTable {
public:
    struct Settings {
        StopLimits limits{};
        // The user has passed --resume.
        bool chooses_snapshot = false;
        // The agent removes this directory when it ends, so snapshots below it do not outlive the job.
        std::string temporary_directory{};
    };
    // The answer is sent after the effects, so that a cancelled write ends before its memory is reused.
    struct Reply {
        wire::PartAnswer answer;
        SeriesEffects effects;
    };

    explicit SeriesTable(Settings settings);

    // The answer to a Poll is empty, because the caller knows the memory.
    [[nodiscard]] Reply on_request(const SeriesRequest& request, Instant now);

    // Events of the agent.
    [[nodiscard]] SeriesEffects begin_round(SnapshotKeeper::Round round);
    // No round has begun for some seconds, so the newest snapshots go to disk.
    [[nodiscard]] SeriesEffects on_long_wait(Instant now);
    // A load counts as failed only if a worker here fails by itself meanwhile: not if it is killed from outside, or if
    // the round ends otherwise.
    void on_worker_ended(const WorkerEnded& ended);
    void on_worker_failed();
    // The job asks its workers for a last snapshot within the time `left`.
    [[nodiscard]] SeriesEffects on_notice(Duration left, Instant now);
    // This node is about to leave the job.
    [[nodiscard]] SeriesEffects on_stopping(Instant now);
    // This node has outlived its launch, and has joined another.
    [[nodiscard]] SeriesEffects on_other_launch();
    // Returns the series whose memory no worker of this round can give back. The caller retires them if it is short.
    [[nodiscard]] std::vector<SeriesKey> unused_series_in_memory() const;
    [[nodiscard]] SeriesEffects retire(const SeriesKey& key, Instant now);

    // Events of the disk. The error is empty on success.
    [[nodiscard]] SeriesEffects on_progress(const SeriesKey& key, std::uint64_t bytes_done, Instant now);
    [[nodiscard]] SeriesEffects on_job_ended(const SeriesKey& key, const std::string& error, Instant now);
    // Another job has taken this one for dead, and has removed its owner file.
    [[nodiscard]] SeriesEffects on_taken_over(const SeriesKey& key, Instant now);

    // Call it before end(), with the job's notes of kSeriesNotePrefix. They tell this node which trainings have
    // finished in rounds that it has missed, so that a spare deletes its parts too.
    void on_job_succeeded(std::vector<wire::JobNote> notes, Instant now);
    // The job is over for this node. The caller waits for the disk jobs as long as it likes, and then calls close().
    [[nodiscard]] SeriesEffects end(bool has_job_succeeded, Instant now);
    [[nodiscard]] SeriesEffects close(Instant now);
    // Returns a line that tells the user where a new launch will find snapshots, or "" if there are none.
    [[nodiscard]] std::string closing_line() const;

    [[nodiscard]] bool is_ending() const {
        return has_announced_end_;
    }
    // Returns null if no worker has used that series.
    [[nodiscard]] const SnapshotKeeper* keeper_of(const SeriesKey& key) const;

    // These describe the training that has resumed last.
    [[nodiscard]] const SnapshotKeeper* last_resumed() const;
    // Returns nothing if that training is not running.
    [[nodiscard]] std::optional<Duration> time_since_resume(Instant now) const;
    [[nodiscard]] SavedWork saved_work(bool has_job_succeeded) const;

private:
    struct Series {
        SeriesKey key;
        SnapshotKeeper keeper;
        std::set<wire::PartName> parts{};
        // The last snapshot of a training whose program has called finish().
        wire::SnapshotId finished{};
        Observations observations{};
        bool has_owner_file = false;
        // Another job owns the training now.
        bool is_taken_over = false;
        // The generation of the last round whose workers have asked for this series.
        std::uint64_t last_generation = 0;
        // The present round counts too, until a worker asks for this series.
        int unused_rounds = 0;
        // The present round has resumed the training.
        bool has_resumed = false;
        // No polls are counted from an opening until the first poll after its resume.
        std::optional<int> missed_polls{};
    };

    [[nodiscard]] Series& series_of(const SeriesKey& key, Instant now);
    [[nodiscard]] const Series* last_series() const;
    [[nodiscard]] bool is_temporary(const std::string& directory) const;

    void on_poll(const SeriesKey& key, Instant now);
    [[nodiscard]] wire::PartAnswer open(const SeriesKey& key, wire::SeriesId id);
    [[nodiscard]] wire::PartAnswer act(Series& series, const SeriesRequest::Action& action, Instant now);
    [[nodiscard]] wire::PartAnswer resume(Series& series, Instant now);
    [[nodiscard]] wire::PartAnswer hold(Series& series, const request::Hold& hold);
    [[nodiscard]] wire::PartAnswer drop(Series& series, const request::Drop& drop, Instant now);
    [[nodiscard]] static wire::PartAnswer keep_on_disk(Series& series, const request::KeepOnDisk& keep, Instant now);
    [[nodiscard]] wire::PartAnswer preserve(Series& series, const wire::SnapshotId& id) const;
    void own(Series& series, const request::Own& own);
    void finish(Series& series, const wire::SnapshotId& last);
    void tell_job_of(const Series& series);
    void commit(Series& series, const request::Commit& commit);
    static void observe(Series& series, const request::Observe& observe);

    void advance(Series& series, Instant now);
    void start_job(Series& series, DiskJob job);
    void announce_end();
    [[nodiscard]] SeriesEffects take_effects();

    Settings settings_;
    SnapshotKeeper::Round round_;
    std::map<SeriesKey, Series> series_;
    // The series that each training had first on this node, although later rounds may name other directories.
    std::map<wire::SeriesId, SeriesKey> first_series_;
    std::optional<SeriesKey> last_resumed_;
    Instant last_resumed_at_;
    Instant next_poll_count_;
    // The user has passed --resume, and no worker has shown yet that it knows the flag.
    bool awaits_choice_;
    bool has_checked_signal_path_ = false;
    // The workers of this node's last round have failed or were stopped.
    bool was_round_cut_short_ = false;
    bool has_announced_end_ = false;
    // Whether the job's last training has finished. It is set only if this node has missed that training's last resume.
    std::optional<bool> has_job_finished_last_;
    // The job has succeeded, and its program has finished its last training.
    bool has_program_finished_ = false;
    SeriesEffects effects_;
};

}  // namespace ddl::core
