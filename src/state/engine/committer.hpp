// What a rank does to make a snapshot count, and which of its parts it may drop afterwards.
//
// Pure. Each call returns one action. The Copier carries it out and reports the result, until the action is Idle.
// In a vote all ranks give some numbers, and get the greatest of each.
//
//   phase        action   then
//   kDraftVote   Vote     kSealing; kIdle if a draft has failed or the steps differ
//   kSealing     Seal     kCopying
//   kCopying     Copy     kHeldVote, once the own part has a second holder or cannot get one
//   kHeldVote    Vote     kDiskVote; kIdle if a rank could not seal its parts
//   kDiskVote    AskDisk, Vote, Commit; then kIdle
//   kHandingOver Copy     kIdle, once each part was offered to the nodes that stay
//
// The disks have a vote of their own, since the ranks may wait long for each other's copies.
// A resumed snapshot enters at kCopying, because it may have lost its second holder.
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

// What has become of a part that was sent to another rank. A rank whose node is leaving takes none.
enum class CopyOutcome : std::uint8_t { kHeld, kLeaving, kFailed };

class Committer {
public:
    using Values = std::vector<std::uint64_t>;

    struct Place {
        std::uint64_t rank = 0;
        std::uint64_t first_on_node = 0;  // that rank speaks to the agent for the node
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
        Duration stalled_at{};  // the Unix time at which the stall began
        std::string failure{};
        bool has_fixed_size = false;       // the same on all ranks; it overrules Place::any_world_size
        std::uint64_t replica_digest = 0;  // of this rank's sample of the replicated state
    };
    struct DiskState {
        bool is_due = false;
        bool is_busy = false;
        wire::SnapshotId written{};  // the newest snapshot of which this node has written all that it held
        wire::StopOutlook outlook{};
    };

    struct Idle {};
    struct Vote {
        Values values;
    };
    struct Seal {  // seal these parts of the draft, and hand them to the agent
        std::vector<wire::PartName> parts;
        std::uint64_t taken_at = 0;  // is the same on all ranks, so that the replicated parts are equal byte for byte
    };
    struct Copy {
        wire::PartName part;
        Peer to;
    };
    struct AskDisk {};
    struct Commit {  // each rank tells its agent, before it drops any part
        wire::SnapshotId id;
        wire::CommitTerms terms;
    };
    using Action = std::variant<Idle, Vote, Seal, Copy, AskDisk, Commit>;

    Committer(Place place, ResumeTask task);

    // These begin in the idle phase.
    [[nodiscard]] Action adopt_resumed();
    [[nodiscard]] Action on_draft(Draft draft, Instant now);
    // Gives the newest snapshot's parts to nodes that stay, if this node leaves. `held` is what this rank has handed
    // to its agent.
    [[nodiscard]] Action hand_over(const std::vector<wire::PartName>& held);

    // The results of the actions. An error is empty on success.
    [[nodiscard]] Action on_voted(const Values& greatest);
    [[nodiscard]] Action on_sealed(std::string error);
    [[nodiscard]] Action on_copied(CopyOutcome outcome, const std::string& error, Instant now);
    [[nodiscard]] Action on_disk_state(const DiskState& state);

    void on_leaving() {  // in any phase
        is_leaving_ = true;
    }

    [[nodiscard]] bool is_unwanted(const wire::PartName& name) const;
    [[nodiscard]] bool counts() const {  // of the last draft
        return newest_ == last_decided_;
    }
    [[nodiscard]] bool have_replicas_differed() const {  // all ranks get the same answer
        return have_replicas_differed_;
    }
    [[nodiscard]] std::uint64_t drafts() const {
        return drafts_;
    }
    [[nodiscard]] Duration longest_stall() const {  // of all ranks, in the last draft
        return draft_.stall;
    }
    // The time from the last rank's arrival at that draft to the last rank's return, so the wait for a late rank is
    // left out. However wrong the hosts' clocks are, it lies between the shortest and the longest stall.
    [[nodiscard]] Duration job_stall() const {
        return job_stall_;
    }
    [[nodiscard]] const wire::SnapshotId& on_disk() const {  // the newest snapshot that is complete on disk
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
        std::deque<Peer> candidates;  // these ranks have not been asked yet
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

    // The snapshot under way.
    std::uint64_t drafts_ = 0;
    Draft draft_;
    Duration job_stall_{};
    wire::SnapshotId candidate_;
    bool is_less_safe_ = false;  // on any rank
    std::deque<Delivery> deliveries_;
    std::string copy_error_;  // no copy is tried while it is set
    Instant next_copy_at_;

    // What is decided.
    wire::SnapshotId newest_;        // the newest snapshot that counts
    wire::SnapshotId last_decided_;  // parts of other snapshots up to this one are unwanted
    bool had_copy_ = true;           // false: the copy of this rank's part of `newest_` has failed
    wire::SnapshotId handed_over_;
    bool is_adopted_ = false;         // each part of the resumed snapshot has the two holders that the task names
    wire::SnapshotId last_periodic_;  // the last snapshot whose order was kPeriodicWrite
    wire::SnapshotId on_disk_;
    std::vector<wire::SnapshotId> older_on_disk_;
    bool have_replicas_differed_ = false;

    std::set<std::string> warned_;
    std::vector<std::string> warnings_;
};

}  // namespace ddl::state
