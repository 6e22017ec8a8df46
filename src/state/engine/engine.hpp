// Takes and loads one rank's snapshots in one round, and owns the threads that do so (README.md in this folder).
//
// Owned by OpenTraining, and called from the training thread. It is told which training it serves, and never decides
// that. Public calls are documented in ddlaunch/snapshots.hpp, detail/pieces.h and detail/training.h.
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

inline constexpr int kCheckedSteps = 2;  // the check of a resume compares this many steps after a snapshot

class SnapshotEngine {
public:
    // `round` is set under run_elastic.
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

    // The resume, in the order of the calls.
    void use_pieces();
    void explain_fixed_size(std::string cause);
    void start_without_agent();  // without an agent, this replaces fetch() and start()
    [[nodiscard]] WaitLimit limit_of(ddlaunch::Store::Timeout timeout) const;
    [[nodiscard]] std::optional<ddlaunch::Store> store_for_resume(const WaitLimit& limit);
    [[nodiscard]] Resumed fetch(wire::SeriesId series, ResumeRules rules, const std::optional<ddlaunch::Store>& store,
                                const WaitLimit& limit);
    // Starts the threads, which take `store` over. Returns null if no snapshot was fetched.
    [[nodiscard]] std::unique_ptr<LoadedSnapshot> start(Resumed resumed, const std::optional<ddlaunch::Store>& store,
                                                        const WaitLimit& limit);
    void agree_on_fit(const std::string& misfit);  // empty: this rank's state fits
    void mark_loaded() noexcept;
    // While this is on, only a planned stop makes a snapshot due, and none displaces the loaded one from memory. All
    // ranks switch it at the same step.
    void protect_loaded(bool is_on) noexcept;
    // All ranks call it if the resume differs. The loaded snapshot then stays on disk until the user discards it,
    // unless the training has such a snapshot already. Returns the remedy for the verdict, which is empty if none
    // stays.
    [[nodiscard]] std::string preserve_loaded();

    // One snapshot.
    [[nodiscard]] bool due(std::uint64_t step) noexcept;
    // `prepare` runs if a snapshot will really be taken. Its time does not count as a cost of snapshots.
    void begin(std::uint64_t step, const std::function<void()>& prepare);
    [[nodiscard]] bool writes(ddlaunch::SnapshotPart part) const noexcept;
    void write(ddlaunch::SnapshotPart part, const std::vector<std::string_view>& buffers);
    void write_async(ddlaunch::SnapshotPart part, const std::vector<std::string_view>& buffers);
    [[nodiscard]] std::string folder(ddlaunch::SnapshotPart part);
    void set_pieces(ddlaunch::SnapshotPart part, unsigned section, std::span<const Piece> pieces);
    void expect_sum(ddlaunch::SnapshotPart part, const ExpectedSum& sum);
    void compare_replicas(ReplicaDigests digests);  // the copier warns if they differ between the ranks
    [[nodiscard]] bool done();                      // true: this snapshot is the last before a planned stop
    void wait_copied();
    void abandon(const std::string& reason);
    bool wait();

    void observe(const std::string& note);
    // These correct the cost that sets the pace. The check of resumes adds to it. A wait for the device's queue between
    // due() and done() does not, since the program would have waited for that work later.
    void add_check_time(std::chrono::nanoseconds time) noexcept;
    void exclude_wait(std::chrono::nanoseconds time) noexcept;
    [[nodiscard]] std::string observed() const;

    void await_stop();  // returns at once if the program has gone on to a later step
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

    std::shared_ptr<DeferredSignals> deferred_signals_;  // this is destroyed last, after the threads
    SnapshotSession session_;
    const bool is_enabled_;
    const pid_t owner_ = ::getpid();
    std::optional<ddlaunch::Round> round_;
    std::atomic<bool> is_overlap_unsafe_ = false;  // the copier may set it too
    std::optional<PartServer> server_;
    std::optional<Copier> copier_;
    std::optional<Pacer> pacer_;
    std::optional<PartEviction> eviction_;

    std::array<TableSections, 2> tables_;  // by SnapshotPart
    std::string fixed_size_cause_;

    bool has_resumed_ = false;
    bool is_due_at_once_ = false;         // a snapshot is due as soon as the loaded one is not protected
    wire::SnapshotId next_;               // with the last step
    std::optional<OpenLoad> loading_;     // until the program has gone on from it
    wire::SnapshotId observed_snapshot_;  // the last snapshot that was loaded or begun
    std::string fetched_notes_;           // on that snapshot, from another node
    wire::SnapshotId to_preserve_;        // if the resume differs
    std::uint64_t planned_stop_ = 0;      // the last that was due
    std::optional<std::uint64_t> stop_step_;
    std::optional<std::uint64_t> due_step_;
    std::optional<int> rehearsed_steps_;  // since the snapshot for `ddlaunch restart`; unset: there was none
    std::optional<worker::StopHold> stop_hold_;
    worker::Deadline::Clock::time_point stalled_since_;
    std::chrono::nanoseconds stall_before_overlap_{};
    std::chrono::nanoseconds check_time_{};  // since the last snapshot, and outside its stall
    std::optional<SnapshotDraft> draft_;
    std::optional<BackgroundCopy> background_;
    std::vector<std::unique_ptr<StagingFolder>> ignored_folders_;
    std::optional<std::uint64_t> folder_bytes_;  // of the last snapshot that had files
    int taken_ = 0;
    bool is_abandoned_ = false;
};

}  // namespace ddl::state
