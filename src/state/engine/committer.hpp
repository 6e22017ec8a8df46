// Committer is the state machine with which a rank commits a snapshot together with the other ranks. A committed
// snapshot is said to "count". The class also decides which of the rank's parts may be dropped afterwards.
//
// It does no I/O. Each call returns one action. The Copier carries the action out and reports the result, until the
// action is Idle. In a vote, every rank contributes a list of numbers and receives the maximum of each over all ranks.
//
//   phase        action   then
//   kDraftVote   Vote     kSealing; kIdle if a draft has failed, its verdict is bad, or the steps differ
//   kSealing     Seal     kCopying
//   kCopying     Copy     kHeldVote, once the own part has a second holder or cannot get one
//   kHeldVote    Vote     kDiskVote; kIdle if a rank could not seal its parts
//   kDiskVote    AskDisk, Vote, Commit; then kIdle
//   kHandingOver Copy     kIdle, once each part was offered to the nodes that stay
//
// The state of the disks has a separate vote, because it could go stale while the ranks wait for each other's copies. A
// resumed snapshot starts at kCopying, because its parts may no longer have a copy on a second node.
#pragma once

#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/time.hpp"
#include "state/engine/resume_plan.hpp"
#include "wire/disk_order.hpp"

namespace ddl::state {

// The result of sending a part to another rank. kLeaving means that the receiver refused because its node is leaving.
enum class CopyOutcome : std::uint8_t { kHeld, kLeaving, kFailed };

// What the ranks have found in the weights of a draft. It is the same on all ranks.
struct DraftVerdict {
    // A draft whose weights are not finite counts only before a planned stop, and its name then marks it.
    bool is_finite = true;
    // Whether the draft stores a weight only once that differs between the ranks. Such a draft never counts.
    bool loses_replica = false;
    // Whether the user has been told of replicated state that differs.
    bool is_difference_named = false;
};

class Committer {
public:
    using Values = std::vector<std::uint64_t>;

    struct Place {
        std::uint64_t rank = 0;
        // The first rank of this node. It talks to the agent on behalf of the whole node.
        std::uint64_t first_on_node = 0;
        std::uint64_t ranks_on_node = 1;
        bool any_world_size = false;
        bool uses_pieces = false;
    };
    struct Draft {
        std::uint64_t step = 0;
        std::uint64_t taken_at = 0;
        bool has_own = false;
        bool has_replicated = false;
        bool is_before_stop = false;
        std::uint64_t replicated_checksum = 0;
        Duration stall{};
        // The Unix time at which this snapshot began to block the training.
        Duration stalled_at{};
        std::string failure{};
        // Whether the snapshot loads only at the current world size, even if Place::any_world_size is set. All ranks
        // must pass the same value.
        bool has_fixed_size = false;
        DraftVerdict verdict{};
    };
    struct DiskState {
        bool is_due = false;
        bool is_busy = false;
        // The newest snapshot for which this node has written all the parts that it held to disk.
        wire::SnapshotId written{};
        wire::StopOutlook outlook{};
    };

    struct Idle {};
    struct Vote {
        Values values;
    };
    // This action seals the listed parts of the draft, and hands them to the agent.
    struct Seal {
        std::vector<wire::PartName> parts;
        // The snapshot's timestamp. It is the same on all ranks, so that the replicated parts are equal byte for byte.
        std::uint64_t taken_at = 0;
    };
    struct Copy {
        wire::PartName part;
        Peer to;
    };
    struct AskDisk {};
    // This action tells the agent that the snapshot is committed. Each rank does so before it drops any older part.
    struct Commit {
        wire::SnapshotId id;
        wire::CommitTerms terms;
    };
    using Action = std::variant<Idle, Vote, Seal, Copy, AskDisk, Commit>;

    Committer(Place place, ResumeTask task);

    // adopt_resumed(), on_draft() and hand_over() each start a sequence of actions. Call them only in the idle phase.
    [[nodiscard]] Action adopt_resumed();
    [[nodiscard]] Action on_draft(Draft draft, Instant now);
    // If this node is leaving the job, starts copying the newest snapshot's parts to nodes that stay. `held` lists the
    // parts that this rank has handed to its agent.
    [[nodiscard]] Action hand_over(const std::vector<wire::PartName>& held);

    // The Copier reports the result of each action through one of these four methods. `error` is empty on success.
    [[nodiscard]] Action on_voted(const Values& greatest);
    [[nodiscard]] Action on_sealed(std::string error);
    [[nodiscard]] Action on_copied(CopyOutcome outcome, const std::string& error, Instant now);
    [[nodiscard]] Action on_disk_state(const DiskState& state);

    // Records that this node is leaving the job. It may be called in any phase.
    void on_leaving() {
        is_leaving_ = true;
    }

    [[nodiscard]] bool is_unwanted(const wire::PartName& name) const;
    // Returns whether the last draft was committed as a snapshot.
    [[nodiscard]] bool counts() const {
        return newest_ == last_decided_;
    }
    [[nodiscard]] std::uint64_t drafts() const {
        return drafts_;
    }
    // Returns the longest time for which the last draft blocked the training on any rank.
    [[nodiscard]] Duration longest_stall() const {
        return draft_.stall;
    }
    // Returns how long the last draft blocked the job as a whole: from the moment when the last rank began it until the
    // last rank returned from it. Time spent waiting for a late rank is thus left out. Even if the hosts' clocks
    // disagree, the result lies between the shortest and the longest stall of a single rank.
    [[nodiscard]] Duration job_stall() const {
        return job_stall_;
    }
    // Returns the newest snapshot that is complete on disk.
    [[nodiscard]] const wire::SnapshotId& on_disk() const {
        return on_disk_;
    }
    [[nodiscard]] const std::vector<wire::SnapshotId>& older_on_disk() const {
        return older_on_disk_;
    }
    void warn_once(const std::string& kind, std::string text);
    [[nodiscard]] std::vector<std::string> take_warnings() {
        return std::exchange(warnings_, {});
    }

private:
    enum class Phase : std::uint8_t { kIdle, kDraftVote, kSealing, kCopying, kHeldVote, kDiskVote, kHandingOver };
    // A part that needs a holder on another node.
    struct Delivery {
        wire::PartName part;
        // The ranks that have not yet been asked to hold the part, in the order in which they are tried.
        std::deque<Peer> candidates;
    };

    [[nodiscard]] bool is_first_on_node() const {
        return place_.rank == place_.first_on_node;
    }
    [[nodiscard]] Action on_draft_vote(const Values& greatest);
    [[nodiscard]] Action on_held_vote(const Values& greatest);
    [[nodiscard]] Action on_disk_vote(const Values& greatest);
    [[nodiscard]] Action copy_own_part();
    [[nodiscard]] Action next_copy();
    [[nodiscard]] Action fail();
    void add_delivery(const wire::PartName& part);
    void on_complete_on_disk(const wire::SnapshotId& id, bool is_stopping);

    Place place_;
    ResumeTask task_;
    Phase phase_ = Phase::kIdle;
    bool is_leaving_ = false;

    // These members describe the snapshot that is being committed.
    std::uint64_t drafts_ = 0;
    Draft draft_;
    Duration job_stall_{};
    wire::SnapshotId candidate_;
    // Whether some rank had a second copy of its previous part, but has failed to copy its part of this snapshot.
    bool is_less_safe_ = false;
    std::deque<Delivery> deliveries_;
    // The error of the last copy to another node. While it is not empty, this rank's new parts are not copied.
    std::string copy_error_;
    Instant next_copy_at_;

    // The newest snapshot that was committed.
    wire::SnapshotId newest_;
    // The last snapshot that was committed or has failed. Parts of snapshots up to it may be dropped, except those of
    // `newest_`.
    wire::SnapshotId last_decided_;
    // This is false if copying this rank's part of `newest_` to another node has failed.
    bool had_copy_ = true;
    wire::SnapshotId handed_over_;
    // Whether each part of the resumed snapshot has reached the two holders that `task_` assigns to it.
    bool is_adopted_ = false;
    // The last snapshot that was committed with DiskOrder::kPeriodicWrite.
    wire::SnapshotId last_periodic_;
    wire::SnapshotId on_disk_;
    std::vector<wire::SnapshotId> older_on_disk_;

    std::set<std::string> warned_;
    std::vector<std::string> warnings_;
};

}  // namespace ddl::state
