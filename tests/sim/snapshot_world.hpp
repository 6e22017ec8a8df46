// A job that takes snapshots of 10 to 600 GB a node, in simulated time.
//
// The decisions are the product's: state::Committer for each rank, core::SeriesTable for each agent, and
// plan_resume_with_spares() for each round. This file stands in for what is around them: the store's votes, links,
// disks, signals. A part has no bytes, only a number that says from which state it was taken. A broken invariant throws
// Violation.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

#include "core/live/job_notes.hpp"
#include "core/snapshots/series_table.hpp"
#include "state/engine/committer.hpp"

namespace ddl::sim {

enum class Invariant : std::uint8_t {
    kNoMixedState,          // all ranks resume from parts of one state
    kNothingGivenUp,        // no drop and no removal makes the job lose steps, now or when one node fails
    kStopKeepsSnapshot,     // if a write fits into the notice, the snapshot that counted at the notice is on disk
    kLeaversKeepSnapshot,   // the same for nodes that leave, if a write to a shared disk or a copy fits
    kLinesAreTrue,          // a snapshot is whole on disk if a line or the status says so
    kMemoryIsBounded,       // a node holds two snapshots, except before a stop
    kSnapshotsGoOn,         // a job without further faults takes snapshots
    kNothingPassedOver,     // a round resumes the furthest snapshot of which its nodes and spares hold all parts
    kSuccessLeavesNothing,  // no node that is present at a training's success keeps a file of it
};

struct Violation : std::runtime_error {
    Violation(Invariant which, const std::string& what) : std::runtime_error(what), invariant(which) {
    }
    Invariant invariant;
};

// Each of these takes one mechanism away, to show that the invariants need it.
enum class Without : std::uint8_t {
    kNothing,
    kWriteAtNotice,
    kOwnPartsFirst,
    kDividedReplicatedPart,
    kCautiousLine,
    kHandOver,
    kWaitForLeavers,
    kWriteBeforeDrop,
    kPauseDuringWrite,
    kCancelOnDrop,
};

enum class SnapshotFault : std::uint8_t {
    kKillWorker,
    kLoseNode,
    kSmallerRound,
    kStop,
    kNeighboursLeave,
    kFullDisk,
    kHungDisk,
    kBrokenLink,
    // These involve spares, or further launches.
    kSpareArrives,
    kExcludeNode,
    kDrain,
    kRelaunchInAnyOrder,
    kSparesOutliveWorkers,
    kSucceedAndRunAgain,
};
inline constexpr std::size_t kFaultsWithoutSpares = 8;
inline constexpr std::size_t kAllSnapshotFaults = 14;

// What histories have exercised, and how often a fault has excused the loss of steps.
struct SnapshotCounts {
    std::uint64_t drops = 0;  // of one part from one node's memory; each is checked
    std::uint64_t drops_excused_by_write = 0;
    std::uint64_t drops_excused_by_copy = 0;
    std::uint64_t removals = 0;  // of one snapshot's files from one disk; each is checked
    std::uint64_t excused_removals = 0;
    std::uint64_t range_reads = 0;
    std::uint64_t reads_from_spares = 0;
    std::uint64_t checked_rounds = 0;
    // A restart that lacks nothing does not call the spares, so it misses a further snapshot that only they know of.
    std::uint64_t rounds_excused_by_restart = 0;
    std::uint64_t successes = 0;
    // The key is the layout that the Committer has given to the snapshot.
    std::map<std::uint64_t, std::uint64_t> resumes;
    std::map<std::uint64_t, std::uint64_t> resumes_at_another_size;
};

class SnapshotWorld {
public:
    // `layout` says what the program writes, in flags of wire::SnapshotId::Layout. The world adds to `counts`.
    SnapshotWorld(std::uint64_t seed, std::uint64_t layout, Without without, bool prints, SnapshotCounts& counts);

    void run_events(int count);
    void suffer(SnapshotFault fault);
    // Chooses among the first `kinds` kinds of faults.
    void suffer_at_random(std::size_t kinds);
    void check_that_snapshots_go_on();

private:
    using Layout = wire::SnapshotId::Layout;
    using Content = std::uint64_t;
    struct Host;
    struct File {
        const Host* writer = nullptr;
        std::uint64_t job_number = 0;  // of the writer
        double done_bytes = 0;
        std::optional<Content> content;  // is set when the file has its name
    };
    using Directory = std::map<wire::PartName, File>;
    struct Host {
        std::string name;
        std::optional<core::SeriesTable> table;  // unset: no agent runs
        std::map<wire::PartName, Content> memory;
        Directory own_disk;
        std::uint64_t job_number = 0;  // events of earlier jobs are ignored
        double disk_speed = 0;         // bytes in a second
        Instant disk_full_until;
        Instant disk_hung_until;
        Instant link_broken_until;
        std::optional<Instant> job_hangs_since;
        std::set<wire::SnapshotId> failed_writes;  // the last attempt to write these has met a full or hung disk
        bool is_leaving = false;
    };
    struct Rank {
        Host* host = nullptr;
        state::Committer committer;
        std::set<wire::PartName> held{};
        bool is_busy = false;
        // Its last copy has met a broken link. It then tries no further copy for a while.
        bool has_copy_failed = false;
    };
    // The highest steps from which the job could go on: with all its nodes, and without each of them.
    using Safety = std::vector<std::uint64_t>;

    [[nodiscard]] bool has(Layout flag) const {
        return (layout_ & flag) != 0;
    }

    // Time.
    [[nodiscard]] double between(double least, double most);
    [[nodiscard]] std::size_t below(std::size_t end);
    void after(double seconds, std::function<void()> event);
    void in_round_after(double seconds, std::function<void()> event);
    void run_until(double seconds, const std::function<bool()>& is_done = nullptr);
    void print(const std::string& text) const;

    // Agents.
    Host& new_host();
    void start_agent(Host& host);
    void kill_agent(Host& host);
    wire::PartAnswer ask(Host& host, core::SeriesRequest::Action action);
    void perform(Host& host, const core::SeriesEffects& effects);
    [[nodiscard]] const core::SnapshotKeeper& keeper_of(const Host& host) const;

    // Rounds.
    void end_round();
    void start_round();
    [[nodiscard]] std::vector<state::ResumeTask> plan();
    void load(const std::vector<state::ResumeTask>& tasks);
    Content read(const state::PartSource& source);
    void read_ranges(const state::ResumeTask& common);
    void give_notice(const std::vector<Host*>& leavers);
    void stop_job();
    void let_neighbours_leave(std::size_t count);

    // Spares and launches.
    [[nodiscard]] std::vector<Host*> present_hosts() const;
    [[nodiscard]] state::ResumeOffer offer_of(Host& host, std::uint64_t node);
    [[nodiscard]] std::vector<state::ResumeOffer> more_spares(state::SpareNeed need, Instant deadline,
                                                              std::set<const Host*>& asked);
    Host& take_replacement();
    void add_spare();
    void exclude(Host*& node);
    void launch_in_any_order(std::vector<Host*> hosts);
    void let_spares_outlive_workers();
    void succeed();

    // Workers.
    void pace();
    void take_snapshot(bool is_before_stop);
    void perform(std::size_t rank, const state::Committer::Action& action);
    void vote(const state::Committer::Values& values);
    void copy(std::size_t rank, const state::Committer::Copy& order, int pieces_left);
    void commit(std::size_t rank, const state::Committer::Commit& order);
    void on_idle(std::size_t rank);
    void hold(std::size_t rank, const wire::PartName& name, Content content);
    bool drop(Rank& rank, const std::function<bool(const wire::PartName&)>& is_unwanted);
    [[nodiscard]] bool are_workers_idle() const;

    // Disks.
    [[nodiscard]] Directory& disk_of(Host& host);
    [[nodiscard]] double bytes_of(const wire::PartName& name) const;
    [[nodiscard]] double bytes_per_writer(const wire::PartName& name) const;
    [[nodiscard]] double write_seconds() const;
    [[nodiscard]] bool is_any_disk_busy() const;
    [[nodiscard]] bool is_undisturbed() const;
    [[nodiscard]] bool does_write_fit() const;
    void start_job(Host& host, const core::DiskJob& job);
    void end_job(Host& host, const std::string& error);
    void remove_obsolete_files(Host& host, const core::DiskJob& job);
    [[nodiscard]] bool waits_for_hung_disk(const Host& host, const wire::PartName& name) const;
    void write_later(Host& host);
    void write_some(Host& host);

    // Invariants.
    [[nodiscard]] std::vector<wire::SnapshotId> whole_snapshots(bool counts_memory, const Host* lost = nullptr);
    void check_choice(const wire::SnapshotId& chosen);
    [[nodiscard]] std::uint64_t best_step(bool counts_memory, const Host* lost = nullptr);
    [[nodiscard]] Safety safety();
    void drop_and_check(Host& host, const wire::PartName& name);
    void check_status();
    void check_memory() const;

    std::mt19937_64 random_;
    std::uint64_t layout_;
    Without without_;
    bool prints_;
    SnapshotCounts& counts_;
    Instant now_;
    std::multimap<Instant, std::function<void()>> events_;

    // The set-up, which the seed chooses.
    std::size_t ranks_per_node_;
    double node_bytes_;
    double replicated_bytes_;  // of node_bytes_
    bool is_disk_shared_;
    double disk_speed_;
    double link_speed_;
    double notice_seconds_;
    double interval_seconds_;

    core::SeriesKey series_{"snapshots"};
    std::deque<Host> hosts_;
    std::vector<Host*> nodes_;  // of the round
    std::vector<Host*> spares_;
    // The offers of spares that the round's plan has used. The node of each is an index into hosts_.
    std::vector<state::ResumeOffer> spare_offers_;
    std::uint64_t launches_ = 0;
    core::JobNotes notes_;
    Directory shared_disk_;
    std::vector<Rank> ranks_;
    std::uint64_t generation_ = 0;
    state::Committer::Values greatest_;
    std::size_t voters_ = 0;
    std::uint64_t step_ = 0;
    Content states_ = 0;  // counts the drafts
    std::map<wire::SnapshotId, Content> state_of_;
    std::set<wire::SnapshotId> failed_;         // a rank could not seal its part of these
    std::set<wire::SnapshotId> failed_copies_;  // a broken link has kept a part of these from its second holder
    wire::SnapshotId counted_;                  // the newest snapshot that counts
    std::set<wire::SnapshotId> have_counted_;
    wire::CheckpointMark mark_;
    bool is_training_ = false;
};

}  // namespace ddl::sim
