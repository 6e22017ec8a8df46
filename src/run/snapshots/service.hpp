// Does all of an agent's work for its workers' snapshots. It holds their parts in memory (wire/part_request.hpp), has
// them written to disk, distributes the notes that a resume needs, and serves the parts to other nodes while
// this node is a spare.
//
// Driver owns this object. A core::SeriesTable decides what is written, freed and deleted, and this class has the
// descriptors, processes and timers to carry that out. It never reads a part's contents. Only finish() blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/snapshots/series_table.hpp"
#include "net/timer.hpp"
#include "run/snapshots/disk_process.hpp"
#include "run/snapshots/memory_advisor.hpp"
#include "run/snapshots/note_relay.hpp"
#include "run/snapshots/owner_file.hpp"
#include "run/snapshots/spare_process.hpp"
#include "wire/control/message.hpp"

namespace ddl::run {

class SnapshotService {
public:
    struct Callbacks {
        NoteRelay::Send send;
        // Returns whether another node coordinates.
        std::function<bool()> follows;
        // Returns the number of the job's spares, if this node coordinates.
        std::function<std::optional<std::uint64_t>()> count_spares;
        NoteRelay::Say say;
        std::function<void(const core::SnapshotKeeper::Warning&)> warn;
        NoteRelay::NeedsChanged needs_changed;
        // Passes on a worker's request to end its round (wire/free_restart.hpp).
        std::function<void(const wire::JobNote&)> restart;
    };

    SnapshotService(Children& children, const plan::LaunchPlan& plan, core::SeriesTable::Settings settings,
                    std::string staging_directory, Callbacks callbacks);

    // Answers a worker's request on `connection`. `passed` is the descriptor that came with the request, if any. The
    // caller closes the connection afterwards.
    void answer(int connection, const wire::PartRequest& sent, os::Fd passed);

    // The following functions report events of the job to the core::SeriesTable, whose header describes their effects.
    void begin_round(const wire::Assignment& round);
    void await_round();
    void on_worker_ended(const core::WorkerEnded& ended);
    void on_worker_failed();
    void on_worker_event(const core::AgentEvent& event) {
        perform(table_.on_worker_event(event));
    }
    void on_notice(Duration left);
    void on_stopping();
    void on_job_over(const wire::JobOver& over);

    void on_notes(core::Party from, const control::Notes& notes);
    // Call this when this node, as coordinator, has opened `round` and has not yet told any other node. Repeated calls
    // for the same round are harmless.
    void on_round_opened(Generation round);

    [[nodiscard]] NoteRelay& notes() {
        return notes_;
    }
    [[nodiscard]] const NoteRelay& notes() const {
        return notes_;
    }
    [[nodiscard]] const core::SeriesTable& table() const {
        return table_;
    }
    // Adds to `report` the disk state and the work at risk of the training that was resumed last. The caller must
    // already have set `report.snapshot` from the workers' data.
    void describe(wire::control::NodeReport& report, std::int64_t first_step, std::int64_t last_step) const;

    // Writes all held parts to disk when the job is over for this node, and blocks until that is done. The wait ends
    // early if the descriptor `signals` is readable and `hurry` returns true.
    void finish(bool has_job_succeeded, int signals, const std::function<bool()>& hurry);

private:
    // The helper processes and descriptors for one series, that is, for the snapshots of one training in one directory.
    struct Resources {
        Resources(SnapshotService& service, const core::SeriesKey& key);

        DiskProcess process;
        std::map<wire::PartName, os::Fd> parts;
        std::optional<OwnerFile> owner;
    };

    [[nodiscard]] Resources& resources_of(const core::SeriesKey& key);
    // Performs the effects. `passed` is the descriptor that came with a worker's request, and the result is the
    // descriptor to send with the answer.
    os::Fd perform(core::SeriesEffects effects, os::Fd passed = {});
    void start_job(const core::SeriesKey& key, DiskJob job);
    void take_ownership(const core::series_effect::TakeOwnership& effect, const os::Fd& lock);
    void warn_once(const std::string& line);
    void watch_memory();
    void on_launch_replaced();
    void on_spares_called(const wire::JobNote& call);
    void await_disk(int signals, const std::function<bool()>& hurry);

    Children& children_;
    const plan::LaunchPlan& plan_;
    Callbacks callbacks_;
    core::SeriesTable table_;
    std::set<std::string> warned_;
    MemoryAdvisor memory_;
    net::Timer memory_timer_;
    net::Timer wait_timer_;
    std::map<core::SeriesKey, Resources> resources_;
    core::JobMemory job_memory_;
    NoteRelay notes_;
    SpareProcess spare_;
};

}  // namespace ddl::run
