// Plans a resume: which snapshot the round continues from, where each rank fetches its parts, and which rank will hold
// the copy of each rank's future parts.
//
// This code does no I/O. Each rank describes what it has in a ResumeOffer, and rank 0 turns the offers into one
// ResumeTask per rank. The plan chooses the training's complete snapshot with the highest step, unless the training was
// rolled back from that snapshot. If it skips a snapshot that may have been committed, it adds a warning.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "state/peers/contact.hpp"
#include "state/peers/holder_map.hpp"
#include "state/peers/location.hpp"
#include "wire/checkpoint_mark.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {

// Identifies one copy of a part: which node has it, and whether in memory or on disk.
struct PartSource {
    wire::PartName part;
    // The first rank of the node that has the copy. For a spare, it is kFirstSpare plus an index into
    // ResumeRules::spares.
    std::uint64_t rank = 0;
    bool is_on_disk = false;

    friend auto operator<=>(const PartSource&, const PartSource&) = default;
};

// The parts of one snapshot with the indexes from `first` up to, but excluding, `end`. Offers use ranges to stay small,
// because with a shared directory every node may list all parts.
struct PartRange {
    wire::SnapshotId snapshot;
    std::uint64_t first = 0;
    std::uint64_t end = 0;

    friend bool operator==(const PartRange&, const PartRange&) = default;
};

[[nodiscard]] std::vector<PartRange> ranges_of(const std::set<wire::PartName>& parts);

struct ResumeOffer {
    std::uint64_t node = 0;
    Contact contact;
    // The copies that this rank has found unusable in earlier attempts of this resume.
    std::vector<PartSource> unusable{};
    // The error message for the last entry of `unusable`.
    std::string damage{};
    // Only the first rank of each node fills in the remaining fields.
    std::vector<PartRange> in_memory{};
    std::vector<PartRange> on_disk{};
    // The snapshots that the program has failed twice to load.
    std::vector<wire::SnapshotId> rejected{};
    // Whether the directory has parts of another training, for whose key there is no record file.
    bool sees_other_key = false;
    wire::CheckpointMark mark{};
    Location location{};
    // The snapshots that have a partially written file in the directory.
    std::vector<wire::SnapshotId> unfinished{};
    // An error message if the directory cannot be read, and otherwise empty.
    std::string disk_error{};
    // The snapshots that must not be removed, according to the marker files in the directory and to the agent.
    std::vector<wire::SnapshotId> preserved{};
    bool can_preserve = true;
    // Whether the node shares rank 0's directory, and so relies on rank 0's listing instead of making its own.
    bool shares_listing = false;
};

struct ResumeRules {
    std::string directory;
    std::uint64_t at_least = 0;
    bool any_world_size = false;
    // The template for the ids of this round's snapshots. The plan fills in the run number, the horizon (see README.md)
    // and, if the training already has one, the lineage.
    wire::SnapshotId next{};
    // The step that the user has requested with --resume=STEP, if any.
    std::optional<std::uint64_t> exact_step{};
    // These three fields come from TrainingHistory. The user has rolled back to the snapshot of run `went_back_run` and
    // step `went_back_to`, so later snapshots of the runs up to `abandoned_run` no longer count.
    std::uint64_t abandoned_run = 0;
    std::uint64_t went_back_run = 0;
    std::uint64_t went_back_to = 0;
    // The program's explanation of why its state loads only at the world size that saved it. It may be empty.
    std::string fixed_size_cause{};
    bool uses_pieces = false;
    // A snapshot of which some rank could not read a range in an earlier round. Its parts are verified before a load.
    wire::SnapshotId unreadable{};
    // Whether the program has loaded a checkpoint of its own, even if it has not passed that step as `at_least`.
    bool has_own_checkpoint = false;
    // Whether the program has called finish() for this training before.
    bool has_ended = false;
    // Whether every snapshot with this training's key belongs to this training, whatever its lineage.
    bool is_key_unique = false;
    // Whether the launch continues an earlier launch's training, and is refused rather than train it from its start.
    bool must_resume = false;
    // Whether the training's record shows that it has had snapshots on disk.
    bool must_have_snapshots = false;
    // Whether a node has joined with an earlier launch's snapshots since this launch first resumed.
    bool has_late_nodes = false;
    // Whether no record shows that this training ever committed a snapshot. The resume then waits for no missing parts.
    bool is_new_training = false;
    // The offers of the spare nodes. Only their contacts and their lists of parts are used.
    std::vector<ResumeOffer> spares{};
    // The step of the program's own checkpoint, if an older snapshot may still be preferred to it (Lifecycle).
    std::uint64_t checkpoint_step = 0;

    // Returns the step from which the program can go on without a snapshot.
    [[nodiscard]] std::uint64_t own_step() const {
        return at_least > checkpoint_step ? at_least : checkpoint_step;
    }
};

[[nodiscard]] bool loads_at_any_size(const wire::SnapshotId& id, const ResumeRules& rules);
// Returns why a snapshot loads only at its own world size, for use in messages. The text is never empty.
[[nodiscard]] std::string cause_of_fixed_size(const ResumeRules& rules);

// The size that a round must have to be able to load the newest snapshot.
struct NeededSize {
    int world_size = 0;
    // The number of nodes that gives `world_size` ranks, or 0 if no number of nodes like the current ones does.
    int nodes = 0;
    // If this is not 0, the snapshot loads at any world size, but the round needs at least this many nodes, because the
    // missing parts must come from additional nodes.
    int least_nodes = 0;
};

// Another rank to which this rank can send copies of its parts.
struct Peer {
    std::uint64_t rank = 0;
    Contact contact{};
    // Whether the peer stores this rank's copies on disk, because it already holds another rank's copies in memory.
    bool uses_disk = false;
};

struct ResumeTask {
    struct Fetch {
        PartSource source;
        Contact contact;
    };

    // The secret from the contact of the offer that this task answers. A rank recognizes its task by it.
    std::uint64_t secret = 0;
    wire::SnapshotId chosen{};
    wire::SnapshotId next{};
    // The newest snapshot that is complete on disk.
    wire::SnapshotId on_disk{};
    // The older snapshots that are kept on disk (see retention.hpp).
    std::vector<wire::SnapshotId> older{};
    // A complete snapshot that is kept because the steps after a resume from it differed from the original steps.
    wire::SnapshotId preserved{};
    // Whether all nodes are able to preserve a snapshot on disk.
    bool can_preserve = true;
    std::vector<wire::SnapshotId> rejected{};
    // The snapshots that are newer than the chosen one, but were skipped because parts are missing.
    std::vector<wire::SnapshotId> incomplete{};
    // Whether parts of the job's latest snapshot are missing, so that the job would go back to an earlier step.
    bool misses_parts = false;
    // The parts that this rank fetches. Only the first rank of a node fetches the replicated part.
    std::vector<Fetch> fetches{};
    // The ranks whose parts this node holds from now on. The list is filled in only for the first rank of a node.
    std::vector<std::uint64_t> stays{};
    // The rank that receives the copies of this rank's parts. In a job with one node it is this rank, and nothing is
    // copied.
    Peer holder{};
    // The ranks on other nodes to which this rank may hand its parts when its node leaves. First come the ranks whose
    // copies it holds, then its own holder, and then one rank of each further node. In a job of over 16 nodes, only
    // O(log n) further nodes are listed, spread over the whole job.
    std::vector<Peer> heirs{};
    // The copies on this node or on a spare that this rank must verify, because no rank loads them whole.
    std::vector<PartSource> checks{};
    // The reason why the resume is refused. If it is not empty, no snapshot is loaded.
    std::string error{};
    // If `error` is caused by this round's nodes or disks, this is the size of a round that could resume.
    NeededSize needed{};
    // Whether rank 0 has failed to list its directory, so that the nodes that relied on its listing must make their
    // own.
    bool needs_listings = false;
    // The remaining fields are filled in only for rank 0.
    std::vector<std::string> warnings{};
    // A message that tells the user where the round starts. It is empty at the start of a new training.
    std::string outcome{};
    // The nodes that hold each part. The map is empty unless the ranks may read ranges of the chosen snapshot.
    HolderMap holders{};
};

// Returns the text for a PartAction::kDisk request: the names of the snapshots to keep on disk, one per line.
[[nodiscard]] std::string kept_on_disk(const wire::SnapshotId& newest, const std::vector<wire::SnapshotId>& older);

// Returns each rank's task. Both `offers` and the result are indexed by rank.
[[nodiscard]] std::vector<ResumeTask> plan_resume(const std::vector<ResumeOffer>& offers, const ResumeRules& rules);

// The reason why a round asks the job's spare nodes for their parts.
enum class SpareNeed : std::uint8_t {
    kNone,
    // This launch has not resumed the training yet, so any spare may have parts from an earlier launch.
    kFirstResume,
    // The round lacks parts of a snapshot whose step is higher than that of the chosen snapshot.
    kMissingParts,
    // Parts of a later snapshot are missing in the launch's first resume, and some node has no file of that snapshot.
    // So the nodes that wrote it may still join the job.
    kAbsentNodes,
};
inline constexpr std::chrono::seconds kWaitForAbsentNodes(10);

// A callback that returns the offers of spare nodes that it has not returned before, or nothing if it expects no more.
using MoreSpares = std::function<std::vector<ResumeOffer>(SpareNeed)>;

// Works like plan_resume(), but plans again as long as the round needs spares and `more_spares` finds new ones. The
// useful offers of those spares are added to `rules.spares`.
[[nodiscard]] std::vector<ResumeTask> plan_resume_with_spares(const std::vector<ResumeOffer>& offers,
                                                              ResumeRules& rules, const MoreSpares& more_spares);

}  // namespace ddl::state
