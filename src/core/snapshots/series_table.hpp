// Manages the snapshots of all trainings of one agent. It decides which stay in memory, which are written to disk and
// freed, and which are deleted.
//
// This class does no I/O. run::SnapshotService owns it, reports each event with the time, and performs the returned
// effects in order. A *series* is the snapshots of one training in one directory, and has a SnapshotKeeper that orders
// its writes. A series that *retires* is written to disk and then freed. Any request for the series cancels that.
//
//   event                       effect on the series
//   a training resumes          series that have finished, or that two rounds have not used, retire
//   only other trainings poll   a series whose training has long stopped polling retires
//   memory is short             series that the round has not used yet retire, one after the other
//   another launch is joined    all series keep their parts, but none stays owned or finished
//   the job ends                finished series are deleted if the job has succeeded, and the processes that finished
//                               them have ended well; the others are written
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
#include "core/snapshots/finishers.hpp"
#include "core/snapshots/keeper.hpp"
#include "core/snapshots/observations.hpp"
#include "core/snapshots/series_request.hpp"
#include "wire/job_note.hpp"

namespace ddl::core {

// The agent of rank 0 publishes a job note for each training, under a key that is this prefix plus the SeriesId. The
// note's text is empty while the training runs. After the program has called finish(), the text has two lines: the name
// of the last snapshot, and the directory.
inline constexpr std::string_view kSeriesNotePrefix = "series/";
// Any agent publishes a note under this prefix plus the SeriesId if a process has finished that training in the note's
// round, and has not ended well.
inline constexpr std::string_view kUnsafeEndNotePrefix = "series/unsafe/";

namespace series_effect {

// Keep the file descriptor that came with the request. If it replaces an earlier descriptor of the same part, send the
// earlier one back with the answer.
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
// Kill the series' disk job, and call on_job_ended() when it has exited. This effect may be repeated until then.
struct KillJob {
    SeriesKey series;
};
// Hold the lock that came with the request, and keep the owner file fresh, so that other jobs see that this job owns
// the training.
struct TakeOwnership {
    SeriesKey series;
    std::string owner_file;
};
struct ReleaseOwnership {
    SeriesKey series;
};
// Close the series' parts, kill its disk job and release its owner file. Do not report any of this back to SeriesTable.
struct ForgetSeries {
    SeriesKey series;
};
// Tell other jobs through the owner file that this job is being stopped.
struct AnnounceEnd {
    SeriesKey series;
};
// Check that a stop signal would reach this agent. This is emitted at the first commit of a snapshot that is meant to
// outlive the job, because the agent must write such snapshots when the job is stopped.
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
        // The agent removes this directory when it ends, so snapshots below it do not outlive the job.
        std::string temporary_directory{};
    };
    // The caller must perform `effects` before it sends `answer`, so that a cancelled write has ended before the worker
    // reuses its memory.
    struct Reply {
        wire::PartAnswer answer;
        SeriesEffects effects;
    };

    explicit SeriesTable(Settings settings);

    // Handles a worker's request. The answer to a Poll is left empty, because only the caller knows how much memory is
    // free.
    [[nodiscard]] Reply on_request(const SeriesRequest& request, Instant now);

    // The following functions handle events of the agent.
    [[nodiscard]] SeriesEffects begin_round(SnapshotKeeper::Round round);
    // Writes the newest snapshots to disk. Call it when the job has waited some seconds for its next round.
    [[nodiscard]] SeriesEffects on_long_wait(Instant now);
    // These two count a failure against each snapshot that is being loaded. Only a worker of this node that fails by
    // itself counts. A worker that is killed from outside, or a round that ends for another reason, does not.
    void on_worker_ended(const WorkerEnded& ended);
    void on_worker_failed();
    // Follows the starts and ends of the workers. The effects must be performed before the agent reports an end to its
    // coordinator, so that all nodes have the notes before the job's verdict.
    [[nodiscard]] SeriesEffects on_worker_event(const AgentEvent& event);
    // Call it when the job asks its workers to take a last snapshot within the time `left`.
    [[nodiscard]] SeriesEffects on_notice(Duration left, Instant now);
    // Call it when this node is about to leave the job.
    [[nodiscard]] SeriesEffects on_stopping(Instant now);
    // Call it when the launch that this node belonged to has ended, and the node has joined a new launch.
    [[nodiscard]] SeriesEffects on_other_launch();
    // Returns the series that take memory but that no worker of this round has used, so no worker can free them. The
    // caller retires them if memory is short.
    [[nodiscard]] std::vector<SeriesKey> unused_series_in_memory() const;
    [[nodiscard]] SeriesEffects retire(const SeriesKey& key, Instant now);

    // These two report the progress and the end of a disk job. `error` is empty if the job has succeeded.
    [[nodiscard]] SeriesEffects on_progress(const SeriesKey& key, std::uint64_t bytes_done, Instant now);
    [[nodiscard]] SeriesEffects on_job_ended(const SeriesKey& key, const std::string& error, Instant now);
    // Call it when another job has taken over the training, because it considered this job dead and removed its owner
    // file. The series is then never written again.
    [[nodiscard]] SeriesEffects on_taken_over(const SeriesKey& key, Instant now);

    // Call it before end() if the job has succeeded, with the job notes whose keys start with kSeriesNotePrefix. The
    // notes say which trainings have finished in rounds that this node missed, so that a spare deletes its parts too.
    void on_job_succeeded(std::vector<wire::JobNote> notes, Instant now);
    // Starts the last writes or removals, when the job is over for this node. The caller waits for these disk jobs as
    // long as it likes, and then calls close().
    [[nodiscard]] SeriesEffects end(bool has_job_succeeded, Instant now);
    [[nodiscard]] SeriesEffects close(Instant now);
    // Returns a line that tells the user where a new launch will find snapshots, or "" if there are none.
    [[nodiscard]] std::string closing_line() const;

    // Returns null if no worker has used that series.
    [[nodiscard]] const SnapshotKeeper* keeper_of(const SeriesKey& key) const;

    // Returns the keeper of the training that has resumed most recently, or null if none has.
    [[nodiscard]] const SnapshotKeeper* last_resumed() const;
    // Returns the time since the most recent resume, or nullopt if the resumed training is not running.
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
        // Whether another job has taken over the training.
        bool is_taken_over = false;
        // The generation of the last round whose workers have asked for this series.
        std::uint64_t last_generation = 0;
        // The number of rounds that have begun since a worker last used this series, including the present round.
        int unused_rounds = 0;
        // Whether the present round has resumed the training.
        bool has_resumed = false;
        // The number of polling intervals in which only other trainings have polled. It is unset from when a worker
        // opens this training until the first poll after it has resumed, so that a slow resume does not retire the
        // series.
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
    [[nodiscard]] wire::PartAnswer preserve(Series& series, const request::Preserve& preserve) const;
    void own(Series& series, const request::Own& own);
    void finish(Series& series, const request::Finish& finish);
    void note_unsafe_ends(const std::vector<wire::JobNote>& notes);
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
    // Maps each training to the first series that it used on this node. Later rounds keep using that series, even if
    // they name another directory.
    std::map<wire::SeriesId, SeriesKey> first_series_;
    std::optional<SeriesKey> last_resumed_;
    Instant last_resumed_at_;
    Instant next_poll_count_;
    bool has_checked_signal_path_ = false;
    // Whether the workers of this node's last round have failed or were stopped.
    bool was_round_cut_short_ = false;
    bool has_announced_end_ = false;
    // Whether the job's last training has finished. It is set only if this node has missed that training's last resume.
    std::optional<bool> has_job_finished_last_;
    // Whether the job has succeeded and its program has finished its last training.
    bool has_program_finished_ = false;
    Finishers finishers_;
    // Whether some process of the job has finished a training, and has not ended well.
    bool has_unsafe_end_ = false;
    SeriesEffects effects_;
};

}  // namespace ddl::core
