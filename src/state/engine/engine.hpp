// SnapshotEngine takes and loads one rank's snapshots during one round, and owns the threads that do this work.
// README.md in this folder explains the design.
//
// OpenTraining owns the engine, and calls it from the training thread. The owner also decides which training the
// snapshots belong to. The methods that have a public counterpart are documented in ddlaunch/snapshots.hpp,
// detail/pieces.h and detail/training.h.
#pragma once

#include <unistd.h>

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <optional>

#include "state/engine/background_copy.hpp"
#include "state/engine/deferred_signals.hpp"
#include "state/engine/loaded_snapshot.hpp"
#include "state/engine/open_load.hpp"
#include "state/engine/pacer.hpp"
#include "state/engine/part_eviction.hpp"
#include "state/engine/part_transfer.hpp"
#include "worker/planned_stop.hpp"

namespace ddl::state {

// To verify a resume, this many steps after the snapshot are compared with the same steps of the original run.
inline constexpr int kCheckedSteps = 2;

class SnapshotEngine {
public:
    // `round` is set only if the program runs under run_elastic.
    SnapshotEngine(const ddlaunch::World& world, std::optional<ddlaunch::Round> round, const std::string& directory,
                   const ddlaunch::SnapshotOptions& options);
    SnapshotEngine(const SnapshotEngine&) = delete;
    SnapshotEngine& operator=(const SnapshotEngine&) = delete;
    ~SnapshotEngine();

    [[nodiscard]] SnapshotSession& session() {
        return session_;
    }
    [[nodiscard]] bool enabled() const {
        return is_enabled_;
    }
    [[nodiscard]] bool has_resumed() const {
        return has_resumed_;
    }
    [[nodiscard]] bool is_in_forked_child() const {
        return owner_ != ::getpid();
    }

    // The following methods perform the resume. They are listed in the order in which they are called.
    void use_pieces();
    void explain_fixed_size(std::string cause);
    // If no agent serves snapshots, call this method instead of fetch() and start().
    void start_without_agent();
    [[nodiscard]] WaitLimit limit_of(ddlaunch::Store::Timeout timeout) const;
    [[nodiscard]] std::optional<ddlaunch::Store> store_for_resume(const WaitLimit& limit);
    [[nodiscard]] Resumed fetch(wire::SeriesId series, ResumeRules rules, const std::optional<ddlaunch::Store>& store,
                                const WaitLimit& limit);
    // Starts the background threads, and returns the loaded snapshot, or null if none was fetched. The caller must not
    // use `store` afterwards.
    [[nodiscard]] std::unique_ptr<LoadedSnapshot> start(Resumed resumed, const std::optional<ddlaunch::Store>& store,
                                                        const WaitLimit& limit);
    // Opens an exchange for a further thread. Call it after start().
    [[nodiscard]] Exchange exchange_for(const char* thread, const WaitLimit& limit) const;
    // Throws Misfit on all ranks if the snapshot does not fit the state of some rank. `misfit` describes this rank's
    // mismatch, and is empty if its state fits.
    void agree_on_fit(const std::string& misfit);
    void mark_loaded() noexcept;
    // While protection is on, only a planned stop makes a snapshot due, and the loaded snapshot stays in memory even if
    // a newer one is committed. All ranks must switch it at the same step.
    void protect_loaded(bool is_on) noexcept;
    // Keeps the loaded snapshot on disk until the user discards it, unless the training already has a preserved
    // snapshot. All ranks call this method if the steps after the resume differ from the original ones. Returns the
    // remedy for the verdict, or "" if no snapshot is preserved.
    [[nodiscard]] std::string preserve_loaded();

    // The following methods take one snapshot.
    [[nodiscard]] bool due(std::uint64_t step) noexcept;
    // Makes the next call of due() return true. All ranks must call it at the same step.
    void make_due() noexcept {
        is_due_at_once_ = true;
    }
    // Begins a snapshot. It calls `prepare` if snapshots are enabled, and does not count that time as a cost of the
    // snapshot.
    void begin(std::uint64_t step, const std::function<void()>& prepare);
    [[nodiscard]] bool writes(ddlaunch::SnapshotPart part) const noexcept;
    void write(ddlaunch::SnapshotPart part, const std::vector<std::string_view>& buffers);
    void write_async(ddlaunch::SnapshotPart part, const std::vector<std::string_view>& buffers);
    [[nodiscard]] std::string folder(ddlaunch::SnapshotPart part);
    void set_pieces(ddlaunch::SnapshotPart part, unsigned section, std::span<const Piece> pieces);
    void expect_sum(ddlaunch::SnapshotPart part, const ExpectedSum& sum);
    // Ends the writing of the snapshot. Returns true if it is the last snapshot before a planned stop.
    [[nodiscard]] bool done();
    void wait_copied();
    void abandon(const std::string& reason);
    bool wait();

    void observe(const std::string& note);
    // These two methods correct the measured cost of a snapshot, which determines the interval between snapshots.
    // add_check_time() adds time that was spent on the check of resumes. exclude_wait() subtracts a wait for the GPU's
    // queued work between due() and done(), because the program would have waited for that work later anyway.
    void add_check_time(std::chrono::nanoseconds time) noexcept;
    void exclude_wait(std::chrono::nanoseconds time) noexcept;
    [[nodiscard]] std::string observed() const;

    // If the last snapshot was taken for a planned stop, waits until it is committed and then briefly for the stop.
    // Returns at once if the program has gone on to a later step.
    void await_stop();
    void finish();

private:
    [[nodiscard]] bool is_round_broken() const;
    [[nodiscard]] bool is_running() const;
    [[nodiscard]] std::optional<ddlaunch::Store> connect(ddlaunch::Store::Timeout timeout) const;
    [[nodiscard]] wire::PartName observed_part() const;
    [[nodiscard]] std::uint64_t index_of(ddlaunch::SnapshotPart part) const;
    [[nodiscard]] bool has_unconfirmed_copy() const;
    Copier::Progress await_copier();
    SnapshotDraft& open_draft();
    SnapshotDraft::Part* open_part(ddlaunch::SnapshotPart which);
    void attach_tables();
    void add_to_draft(const std::function<void(DeviceMemory&)>& add);
    void start_planned_copies();
    bool cancel_unconfirmed_copy();
    void refuse_unconfirmed_copy();
    void fail_draft(const std::string& reason);
    void submit();
    void rehearse(std::uint64_t step) noexcept;
    void await_end() const noexcept;

    // This member is declared first so that it is destroyed last, after the threads have ended.
    std::shared_ptr<DeferredSignals> deferred_signals_;
    SnapshotSession session_;
    const bool is_enabled_;
    const pid_t owner_ = ::getpid();
    std::optional<ddlaunch::Round> round_;
    // Whether background copies have proved unsafe for this program. It is atomic because the copier may set it too.
    std::atomic<bool> is_overlap_unsafe_ = false;
    std::optional<PartServer> server_;
    std::optional<Copier> copier_;
    std::optional<Pacer> pacer_;
    std::optional<PartEviction> eviction_;

    // The tables of named pieces, indexed by SnapshotPart.
    std::array<TableSections, 2> tables_;
    std::string fixed_size_cause_;

    bool has_resumed_ = false;
    bool is_unfinished_ = false;
    // Whether a snapshot is due as soon as the loaded snapshot is no longer protected.
    bool is_due_at_once_ = false;
    // The template for the ids of this round's snapshots. Its step is that of the last call of begin().
    wire::SnapshotId next_;
    // This member is set from the resume until the program has finished loading the snapshot.
    std::optional<OpenLoad> loading_;
    // The last snapshot that was loaded or begun. Notes for the check of resumes are filed under it.
    wire::SnapshotId observed_snapshot_;
    // This rank's notes on `observed_snapshot_`, if they had to be fetched from another node.
    std::string fetched_notes_;
    // The snapshot that preserve_loaded() asks the agent to keep.
    wire::SnapshotId to_preserve_;
    // The number of the last planned stop that was due, so that each stop triggers only one snapshot.
    std::uint64_t planned_stop_ = 0;
    std::optional<std::uint64_t> stop_step_;
    std::optional<std::uint64_t> due_step_;
    // The number of steps since the snapshot for `ddlaunch restart`. It is unset if no such snapshot was due.
    std::optional<int> rehearsed_steps_;
    std::optional<worker::StopHold> stop_hold_;
    worker::Deadline::Clock::time_point stalled_since_;
    std::chrono::nanoseconds stall_before_overlap_{};
    // The time spent on the check of resumes since the last snapshot, excluding what that snapshot's stall includes.
    std::chrono::nanoseconds check_time_{};
    std::optional<SnapshotDraft> draft_;
    std::optional<BackgroundCopy> background_;
    std::vector<std::unique_ptr<StagingFolder>> ignored_folders_;
    // The total size of the files in the last snapshot that had any.
    std::optional<std::uint64_t> folder_bytes_;
    int taken_ = 0;
    bool is_abandoned_ = false;
};

}  // namespace ddl::state
