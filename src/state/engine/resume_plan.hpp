// Which snapshot a round goes on from, who gets each part from whom, and who copies to whom from now on.
//
// Pure. Each rank makes a ResumeOffer, and rank 0 turns them into a ResumeTask for each. The furthest complete snapshot
// of the job's own training wins, unless the training has gone back from it. Nothing is passed over without a line.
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

// A part as one node has it.
struct PartSource {
    wire::PartName part;
    std::uint64_t rank = 0;  // the first of that node, or kFirstSpare plus an index into ResumeRules::spares
    bool is_on_disk = false;

    friend auto operator<=>(const PartSource&, const PartSource&) = default;
};

// Parts with consecutive indexes. Every node may list a shared directory, so parts are not offered one by one.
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
    std::vector<PartSource> unusable{};  // by this rank, in earlier attempts
    std::string damage{};                // what was wrong with the last of them
    // From the first rank of a node.
    std::vector<PartRange> in_memory{};
    std::vector<PartRange> on_disk{};
    std::vector<wire::SnapshotId> rejected{};  // loading them has failed twice
    bool sees_other_key = false;               // parts of another key, which has no record
    wire::CheckpointMark mark{};
    Location location{};
    std::vector<wire::SnapshotId> unfinished{};  // the directory has a file of theirs whose write has not ended
    std::string disk_error{};                    // a line on why the directory cannot be read
    std::vector<wire::SnapshotId> preserved{};   // as the directory's marks and the agent say
    bool can_preserve = true;
    bool shares_listing = false;  // the node has not listed its directory, since it is that of rank 0
};

struct ResumeRules {
    std::string directory;
    std::uint64_t at_least = 0;
    bool any_world_size = false;
    wire::SnapshotId next{};  // of the snapshots to come; the plan sets the run, the horizon and a known lineage
    std::optional<std::uint64_t> exact_step{};  // the step that the user asks for with --resume
    std::uint64_t abandoned_run = 0;            // these three as in TrainingHistory
    std::uint64_t went_back_run = 0;
    std::uint64_t went_back_to = 0;
    std::string fixed_size_cause{};  // why the state loads only at its own world size; empty: the program has not said
    bool uses_pieces = false;
    wire::SnapshotId unreadable{};       // a rank could not read a range of this snapshot in an earlier round
    bool has_own_checkpoint = false;     // the program has loaded one, whose step it may not have told
    bool has_ended = false;              // as in TrainingHistory
    bool is_key_unique = false;          // every snapshot with this key is of this training, whatever its lineage
    bool is_resume_explicit = false;     // the user has passed --resume=latest or --resume=STEP
    bool is_new_training = false;        // no record says that a snapshot has ever counted, so none is waited for
    std::uint64_t at_most = UINT64_MAX;  // snapshots of later steps are passed over, and stay valid
    std::vector<ResumeOffer> spares{};   // only their contacts and parts count
};

[[nodiscard]] bool loads_at_any_size(const wire::SnapshotId& id, const ResumeRules& rules);
[[nodiscard]] std::string cause_of_fixed_size(const ResumeRules& rules);  // for messages; never empty

// The size of a round that could load the newest snapshot.
struct NeededSize {
    int world_size = 0;
    int nodes = 0;        // 0: no number of nodes like this round's has so many ranks
    int least_nodes = 0;  // if not 0, the snapshot loads at any size, but further nodes must bring its missing parts
};

// A rank that takes copies of parts.
struct Peer {
    std::uint64_t rank = 0;
    Contact contact{};
    bool uses_disk = false;  // for this rank's copies, because its share of memory goes to another rank's
};

struct ResumeTask {
    struct Fetch {
        PartSource source;
        Contact contact;
    };

    std::uint64_t secret = 0;  // of the offer that this answers
    wire::SnapshotId chosen{};
    wire::SnapshotId next{};
    wire::SnapshotId on_disk{};             // the newest snapshot that is complete on disk
    std::vector<wire::SnapshotId> older{};  // older snapshots that stay on disk (retention.hpp)
    wire::SnapshotId preserved{};           // a complete snapshot that stays because its resume has differed
    bool can_preserve = true;               // on all nodes
    std::vector<wire::SnapshotId> rejected{};
    std::vector<wire::SnapshotId> incomplete{};  // and newer than the chosen one
    bool misses_parts = false;                   // of the step that the job has reached, so it would go back
    std::vector<Fetch> fetches{};                // the replicated part only for the first rank of a node
    std::vector<std::uint64_t> stays{};          // for that rank: whose own parts its node holds from now on
    Peer holder{};                               // gets the copies of this rank's parts; the rank itself: there is none
    // Ranks of other nodes that may get this rank's parts when its node leaves: those whose copies it holds, its
    // holder, and then a rank of each further node. In a job of over 16 nodes those are O(log n) distant ones.
    std::vector<Peer> heirs{};
    std::vector<PartSource> checks{};  // copies on this node or a spare to verify, because no rank loads them whole
    std::string error{};               // if not empty, nothing else counts
    NeededSize needed{};               // with an error that is due to the nodes or disks of this round
    bool needs_listings = false;       // rank 0's listing has failed, so the nodes that relied on it must list
    // Only for rank 0.
    std::vector<std::string> warnings{};
    std::string outcome{};  // a line on where the round starts; empty: at the start of a new training
    HolderMap holders{};    // empty unless the ranks may read ranges of the chosen snapshot
};

// The name of a request PartAction::kDisk.
[[nodiscard]] std::string kept_on_disk(const wire::SnapshotId& newest, const std::vector<wire::SnapshotId>& older);

// Both by rank.
[[nodiscard]] std::vector<ResumeTask> plan_resume(const std::vector<ResumeOffer>& offers, const ResumeRules& rules);

// Why a round calls the job's spares.
enum class SpareNeed : std::uint8_t {
    kNone,
    kFirstResume,   // this launch has not resumed the training yet, so any spare may have worked on it earlier
    kMissingParts,  // the round lacks parts of a snapshot that is further than its choice
    kAbsentNodes,   // in a first resume, a node has not worked on such a snapshot, so its writers may still arrive
};
inline constexpr std::chrono::seconds kWaitForAbsentNodes(10);

// Returns the offers of the spares that it has not returned before, or nothing if no more are expected.
using MoreSpares = std::function<std::vector<ResumeOffer>(SpareNeed)>;

// Plans again for as long as the round needs spares and `more_spares` finds some. They are added to `rules.spares`.
[[nodiscard]] std::vector<ResumeTask> plan_resume_with_spares(const std::vector<ResumeOffer>& offers,
                                                              ResumeRules& rules, const MoreSpares& more_spares);

}  // namespace ddl::state
