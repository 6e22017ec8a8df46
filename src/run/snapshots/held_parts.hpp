// The parts of snapshots that this node's workers have handed over (wire/part_request.hpp).
//
// Owned by Driver. It holds descriptors, and never reads a part. For each training, a core::SnapshotKeeper decides what
// is written and dropped, and a DiskProcess writes. Only finish() blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "core/agent/agent_events.hpp"
#include "core/snapshots/keeper.hpp"
#include "net/timer.hpp"
#include "run/snapshots/disk_process.hpp"
#include "run/snapshots/memory_advisor.hpp"
#include "run/snapshots/observations.hpp"
#include "run/snapshots/owner_file.hpp"
#include "state/engine/spare_server.hpp"
#include "wire/control/message.hpp"
#include "wire/part_request.hpp"

namespace ddl::run {

class HeldParts {
public:
    using Warn = std::function<void(const core::SnapshotKeeper::Warning&)>;

    // `chooses_snapshot`: the user has passed --resume. The agent removes `temporary_directory` when it ends.
    HeldParts(Children& children, const core::StopLimits& limits, bool chooses_snapshot,
              const std::string& temporary_directory, std::string staging_directory, Warn warn);

    // `passed` came with the request. The caller then closes the connection.
    void answer(int connection, const wire::PartRequest& request, os::Fd passed);

    void begin_round(core::SnapshotKeeper::Round round);
    void await_round();  // if none begins soon, the newest snapshots go to disk
    // A load counts as failed only if a worker here fails by itself meanwhile: not if it is killed from outside, or if
    // the round ends otherwise.
    void on_worker_ended(const core::WorkerEnded& ended);
    void on_worker_failed();
    void on_notice(Duration left);  // the job asks its workers for a last snapshot within that time
    void on_stopping();             // this node is about to leave the job

    // These describe the training that has resumed last.
    void describe_disk(wire::control::NodeReport& report) const;
    [[nodiscard]] std::optional<Duration> time_since_resume() const;  // unset: it is not running
    [[nodiscard]] bool has_snapshot() const;
    [[nodiscard]] std::optional<Duration> disk_age() const;
    [[nodiscard]] core::SavedWork saved_work(bool has_job_succeeded) const;  // it can be asked after finish() too

    [[nodiscard]] state::SpareParts all_parts() const;
    [[nodiscard]] bool is_ending() const {
        return has_announced_end_;
    }

    // The job is over for this node: writes all that is held, unless `hurry` says otherwise when `signals` is readable.
    // Returns a line that tells the user where a new launch will find snapshots, or "" if there are none.
    [[nodiscard]] std::string finish(bool has_job_succeeded, int signals, const std::function<bool()>& hurry);

private:
    // The snapshots of one directory and key.
    struct Series {
        Series(HeldParts& holder, const std::string& directory);

        core::SnapshotKeeper keeper;
        DiskProcess process;
        std::map<wire::PartName, os::Fd> parts;
        wire::SnapshotId finished;
        Observations observations;
        std::optional<OwnerFile> owner;
        bool is_taken_over = false;       // another job owns the training
        int unused_rounds = 0;            // counts the present round too, until a worker asks for this series
        bool has_resumed = false;         // in this round
        std::optional<int> missed_polls;  // none are counted from an opening until the first poll after its resume
    };

    [[nodiscard]] wire::PartAnswer act(Series& series, const wire::PartRequest& request, os::Fd& passed);
    [[nodiscard]] static wire::PartAnswer act_on_part(Series& series, const wire::PartRequest& request, os::Fd& passed);
    [[nodiscard]] wire::PartAnswer open_series(const wire::PartRequest& request);
    [[nodiscard]] std::string resume(Series& series);
    void own(Series& series, const wire::PartRequest& request, const os::Fd& lock);
    static void observe(Series& series, const wire::PartRequest& request, os::Fd file);
    void advance(Series& series);
    void warn_once(const std::string& line);
    static void start_job(Series& series, DiskJob job);
    void on_poll(const wire::PartRequest& request);
    void watch_memory();
    void check_signal_path_once(const std::string& directory);
    void announce_end();
    void await_disk(int signals, const std::function<bool()>& hurry);

    Children& children_;
    core::StopLimits limits_;
    std::string temporary_prefix_;  // snapshots below this path do not outlive the job
    Warn warn_;
    std::set<std::string> warned_;
    MemoryAdvisor memory_;
    net::Timer memory_timer_;
    net::Timer wait_timer_;
    Instant next_poll_count_;
    core::SnapshotKeeper::Round round_;
    std::map<std::pair<std::string, wire::TrainingKey>, Series> series_;
    std::map<wire::SeriesId, std::string> first_directories_;
    bool awaits_choice_;  // --resume was passed, and no worker has shown that it knows the flag
    const Series* last_resumed_ = nullptr;
    Instant last_resumed_at_;
    core::SavedWork saved_at_end_;
    bool has_announced_end_ = false;
    bool has_checked_signal_path_ = false;
    bool was_round_cut_short_ = false;  // the last one on this node
};

}  // namespace ddl::run
