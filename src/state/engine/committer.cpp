#include "state/engine/committer.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "state/engine/retention.hpp"
#include "wire/word_codec.hpp"

namespace ddl::state {
namespace {

using wire::SnapshotId;

// After a failed copy, no copy is tried for this long, because an unreachable holder would slow down every snapshot.
constexpr std::chrono::seconds kCopyRetry(60);

// A vote returns only maxima, so each rank also sends its number's complement, whose maximum yields the minimum. A rank
// abstains by sending two zeros.
struct VotedRange {
    std::uint64_t greatest = 0;
    std::uint64_t complement = 0;

    static VotedRange of(std::uint64_t number) {
        return {number, ~number};
    }
    [[nodiscard]] std::uint64_t least() const {
        return ~complement;
    }
    [[nodiscard]] bool is_unanimous() const {
        return least() == greatest;
    }
};
DDL_FIELDS(VotedRange, greatest, complement)

struct DraftVote {
    bool has_failed = false;
    bool has_own = false;
    bool has_replicated = false;
    std::int64_t stall_ns = 0;
    std::int64_t stall_begin_ns = 0;
    std::int64_t stall_end_ns = 0;
    std::uint64_t taken_at = 0;
    VotedRange step;
    VotedRange replicated_checksum;
};
DDL_FIELDS(DraftVote, has_failed, has_own, has_replicated, stall_ns, stall_begin_ns, stall_end_ns, taken_at, step,
           replicated_checksum)

struct HeldVote {
    bool has_failed = false;
    bool is_less_safe = false;
};
DDL_FIELDS(HeldVote, has_failed, is_less_safe)

struct DiskVote {
    bool is_due = false;
    bool is_busy = false;
    VotedRange written_nonce;
    std::uint64_t written_step = 0;
    std::uint64_t written_layout = 0;
    wire::StopOutlook outlook;
};
DDL_FIELDS(DiskVote, is_due, is_busy, written_nonce, written_step, written_layout, outlook)

template <class Ballot>
Committer::Vote vote_with(const Ballot& ballot) {
    const std::string words = wire::encode_fields(ballot);
    Committer::Vote vote;
    for (std::size_t index = 0; index < words.size() / wire::kWordBytes; ++index) {
        vote.values.push_back(wire::word_at(words, index));
    }
    return vote;
}

template <class Ballot>
Ballot result_of_vote(const Committer::Values& greatest) {
    std::string words;
    for (const std::uint64_t value : greatest) {
        words += wire::encode_words({value});
    }
    return wire::decode_fields<Ballot>(words).value();
}

}  // namespace

Committer::Committer(Place place, ResumeTask task)
    : place_(place),
      task_(std::move(task)),
      newest_(task_.chosen),
      on_disk_(task_.on_disk),
      older_on_disk_(task_.older) {
}

// Starts copying this rank's part of the resumed snapshot to its second holder. If the snapshot was taken at another
// world size, nothing is copied.
Committer::Action Committer::adopt_resumed() {
    if (!newest_ || newest_.world_size != task_.next.world_size) {
        return Idle{};
    }
    candidate_ = newest_;
    return copy_own_part();
}

Committer::Action Committer::on_draft(Draft draft, Instant now) {
    draft_ = std::move(draft);
    if (now >= next_copy_at_ || draft_.is_before_stop) {
        copy_error_.clear();
    }
    phase_ = Phase::kDraftVote;
    const Duration stall = std::max(draft_.stall, Duration());
    const bool is_void = draft_.verdict.loses_replica || (!draft_.verdict.is_finite && !draft_.is_before_stop);
    return vote_with(DraftVote{
        .has_failed = !draft_.failure.empty() || is_void,
        .has_own = draft_.has_own,
        .has_replicated = draft_.has_replicated,
        .stall_ns = stall.count(),
        .stall_begin_ns = draft_.stalled_at.count(),
        .stall_end_ns = (draft_.stalled_at + stall).count(),
        .taken_at = draft_.taken_at,
        .step = VotedRange::of(draft_.step),
        .replicated_checksum = is_first_on_node() ? VotedRange::of(draft_.replicated_checksum) : VotedRange()});
}

Committer::Action Committer::on_voted(const Values& greatest) {
    switch (phase_) {
        case Phase::kDraftVote:
            return on_draft_vote(greatest);
        case Phase::kHeldVote:
            return on_held_vote(greatest);
        default:
            return on_disk_vote(greatest);
    }
}

Committer::Action Committer::on_draft_vote(const Values& greatest) {
    const auto all = result_of_vote<DraftVote>(greatest);
    draft_.stall = Duration(all.stall_ns);
    job_stall_ = Duration(all.stall_end_ns - all.stall_begin_ns);
    candidate_ = task_.next;
    candidate_.step = all.step.greatest;
    candidate_.nonce += ++drafts_;
    candidate_.layout = (all.has_own || !all.has_replicated ? SnapshotId::kHasOwnParts : 0) |
                        (all.has_replicated ? SnapshotId::kHasReplicatedPart : 0) |
                        (place_.any_world_size && !draft_.has_fixed_size ? SnapshotId::kAnyWorldSize : 0) |
                        (place_.uses_pieces ? SnapshotId::kHasPieces : 0) |
                        (draft_.verdict.is_finite ? 0 : SnapshotId::kNotFinite);
    if (place_.rank == 0 && !all.step.is_unanimous()) {
        warn_once("steps",
                  concat({"the ranks have taken one of different steps, from ", std::to_string(all.step.least()),
                          " to ", std::to_string(all.step.greatest), ", which does not count"}));
    }
    if (all.has_failed || !all.step.is_unanimous()) {
        return fail();
    }
    if (place_.rank == 0 && !all.replicated_checksum.is_unanimous() && !draft_.verdict.is_difference_named) {
        warn_once("difference",
                  concat({"the nodes have written different replicated parts at step ", std::to_string(candidate_.step),
                          ", and a rank may resume from any of them: state "
                          "that differs between ranks belongs into their own parts"}));
    }
    phase_ = Phase::kSealing;
    Seal seal{{}, all.taken_at};
    if (candidate_.has(SnapshotId::kHasReplicatedPart) && is_first_on_node()) {
        seal.parts.push_back({candidate_, candidate_.replicated_index()});
    }
    if (candidate_.has(SnapshotId::kHasOwnParts)) {
        seal.parts.push_back({candidate_, place_.rank});
    }
    return seal;
}

Committer::Action Committer::on_sealed(std::string error) {
    draft_.failure = std::move(error);
    return copy_own_part();
}

Committer::Action Committer::copy_own_part() {
    phase_ = Phase::kCopying;
    if (candidate_.has(SnapshotId::kHasOwnParts) && draft_.failure.empty() && copy_error_.empty()) {
        add_delivery({candidate_, place_.rank});
    }
    return next_copy();
}

// Queues `part` for copying, with the list of ranks to try. The list starts with the part's usual other holder, which
// may have the part already.
void Committer::add_delivery(const wire::PartName& part) {
    const std::uint64_t usual = part.index == place_.rank ? task_.holder.rank : part.index;
    Delivery delivery{part, {}};
    for (const Peer& heir : task_.heirs) {
        if (heir.rank == usual) {
            delivery.candidates.push_front(part.index == place_.rank ? task_.holder : heir);
        } else {
            delivery.candidates.push_back(heir);
        }
    }
    if (!delivery.candidates.empty()) {
        deliveries_.push_back(std::move(delivery));
    }
}

Committer::Action Committer::next_copy() {
    if (!deliveries_.empty()) {
        return Copy{deliveries_.front().part, deliveries_.front().candidates.front()};
    }
    if (phase_ == Phase::kHandingOver) {
        phase_ = Phase::kIdle;
        return Idle{};
    }
    phase_ = Phase::kHeldVote;
    return vote_with(
        HeldVote{.has_failed = !draft_.failure.empty(), .is_less_safe = had_copy_ && !copy_error_.empty()});
}

// After a failed or refused copy, a rank tries the next candidate only if its own node is leaving. Otherwise it asks
// only its usual holder. If that holder is leaving, the next round assigns a new one.
Committer::Action Committer::on_copied(CopyOutcome outcome, const std::string& error, Instant now) {
    if (outcome == CopyOutcome::kFailed) {
        copy_error_ = error;
        next_copy_at_ = now + kCopyRetry;
    } else if (outcome == CopyOutcome::kHeld) {
        copy_error_.clear();
    }
    std::deque<Peer>& candidates = deliveries_.front().candidates;
    candidates.pop_front();
    if (outcome == CopyOutcome::kHeld || !is_leaving_ || candidates.empty()) {
        deliveries_.pop_front();
    }
    return next_copy();
}

Committer::Action Committer::on_held_vote(const Values& greatest) {
    const auto all = result_of_vote<HeldVote>(greatest);
    is_less_safe_ = all.is_less_safe;
    if (candidate_ == task_.chosen) {
        phase_ = Phase::kIdle;
        is_adopted_ = !is_less_safe_;
        last_decided_ = task_.next;
        return Idle{};
    }
    if (all.has_failed) {
        return fail();
    }
    had_copy_ = copy_error_.empty();
    if (had_copy_) {
        warned_.erase("copy");
    } else {
        // All ranks have just voted, so the copy did not fail merely because a rank has died. That deserves a warning.
        warn_once("copy",
                  concat({"the part of rank ", std::to_string(place_.rank), " would not outlive its node: rank ",
                          std::to_string(task_.holder.rank), " has no copy: ", copy_error_}));
    }
    phase_ = Phase::kDiskVote;
    return is_first_on_node() ? Action(AskDisk{}) : vote_with(DiskVote{});
}

// A snapshot that was written in an earlier round is ignored here. It may be incomplete on disk, because a node that
// has left since then may not have finished writing its part.
Committer::Action Committer::on_disk_state(const DiskState& state) {
    const SnapshotId written = state.written.run == task_.next.run ? state.written : SnapshotId();
    return vote_with(DiskVote{state.is_due, state.is_busy, VotedRange::of(written.nonce), written.step, written.layout,
                              state.outlook});
}

Committer::Action Committer::on_disk_vote(const Values& greatest) {
    const auto all = result_of_vote<DiskVote>(greatest);
    const bool is_stopping = draft_.is_before_stop || all.outlook.has_notice;
    if (all.written_nonce.is_unanimous() && all.written_nonce.greatest != 0) {
        SnapshotId written = task_.next;
        written.step = all.written_step;
        written.nonce = all.written_nonce.greatest;
        written.layout = all.written_layout;
        on_complete_on_disk(written, is_stopping);
    }
    wire::CommitTerms terms{.is_less_safe = is_less_safe_};
    if (is_stopping) {
        terms.order = wire::order_before_stop(all.outlook);
    } else if (all.is_due && !all.is_busy) {
        terms.order = wire::DiskOrder::kPeriodicWrite;
        last_periodic_ = candidate_;
    }
    phase_ = Phase::kIdle;
    newest_ = last_decided_ = candidate_;
    return Commit{newest_, terms};
}

void Committer::on_complete_on_disk(const SnapshotId& id, bool is_stopping) {
    if (on_disk_ && id != on_disk_) {
        // The first periodic write of a run may start at once, to measure the disk's speed. So a write is treated as
        // periodic only if the previous snapshot on disk belongs to the same run.
        const bool is_periodic = id == last_periodic_ && id.run == on_disk_.run;
        const Thinning usual = is_periodic ? Thinning::kPeriodic : Thinning::kIrregular;
        older_on_disk_.insert(older_on_disk_.begin(), on_disk_);
        older_on_disk_ = thin_out(id, std::move(older_on_disk_), is_stopping ? Thinning::kAtStop : usual);
    }
    on_disk_ = id;
}

Committer::Action Committer::fail() {
    if (!draft_.failure.empty()) {
        warn_once(draft_.failure,
                  concat({"rank ", std::to_string(place_.rank), " could not take the snapshot of step ",
                          std::to_string(candidate_.step), ", and will try less often: ", draft_.failure}));
    }
    phase_ = Phase::kIdle;
    last_decided_ = candidate_;
    return Idle{};
}

// The handover skips the replicated part, which every node has. It also skips the parts of this node's other ranks,
// which hand those over themselves. If the snapshot was taken at another world size, those ranks do not own the parts
// with their numbers, so this rank hands those parts over too.
Committer::Action Committer::hand_over(const std::vector<wire::PartName>& held) {
    if (!is_leaving_ || std::exchange(handed_over_, newest_) == newest_) {
        return Idle{};
    }
    if (const wire::PartName own{newest_, place_.rank}; std::ranges::count(held, own) > 0) {
        add_delivery(own);
    }
    for (const wire::PartName& name : held) {
        const bool is_of_this_node =
            name.index >= place_.first_on_node && name.index < place_.first_on_node + place_.ranks_on_node;
        const bool has_owner =
            newest_.world_size == task_.next.world_size ? is_of_this_node : name.index == place_.rank;
        if (name.snapshot == newest_ && name.index != newest_.replicated_index() && !has_owner) {
            add_delivery(name);
        }
    }
    phase_ = Phase::kHandingOver;
    return next_copy();
}

bool Committer::is_unwanted(const wire::PartName& name) const {
    // Parts from earlier rounds are kept until this round has committed a snapshot, or until the resumed snapshot has
    // reached its new holders.
    if (name.snapshot != newest_) {
        const bool is_replaced = newest_.run == task_.next.run || is_adopted_;
        return name.snapshot <= last_decided_ && (name.snapshot.run == task_.next.run || is_replaced);
    }
    const bool has_other_holders = is_adopted_ && newest_ == task_.chosen && is_first_on_node();
    return has_other_holders && name.index != newest_.replicated_index() &&
           std::ranges::count(task_.stays, name.index) == 0;
}

void Committer::warn_once(const std::string& kind, std::string text) {
    constexpr std::size_t kMaxWarnings = 16;
    if (warned_.size() < kMaxWarnings && warned_.insert(kind).second) {
        warnings_.push_back(std::move(text));
    }
}

}  // namespace ddl::state
