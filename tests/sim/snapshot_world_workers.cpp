// The workers of SnapshotWorld: what Pacer, Copier, PartServer and the store do around a Committer.
#include <algorithm>

#include "base/one_of.hpp"
#include "sim/snapshot_world.hpp"

namespace ddl::sim {
namespace {

using state::Committer;

constexpr int kPiecesOfCopy = 3;
constexpr double kLongestMessage = 0.02;  // seconds

}  // namespace

bool SnapshotWorld::are_workers_idle() const {
    return std::ranges::none_of(ranks_, &Rank::is_busy);
}

void SnapshotWorld::pace() {
    in_round_after(interval_seconds_, [this] { pace(); });
    if (!is_training_ || !are_workers_idle()) {
        return;
    }
    bool is_pinned = false;
    for (Rank& rank : ranks_) {
        is_pinned |= !drop(rank, std::bind_front(&Committer::is_unwanted, &rank.committer));
    }
    check_status();
    if (!is_pinned || without_ == Without::kPauseDuringWrite) {
        check_memory();
        take_snapshot(false);
    }
}

// Now and then a rank has no room for its draft.
void SnapshotWorld::take_snapshot(bool is_before_stop) {
    ++step_;
    ++states_;
    for (std::size_t rank = 0; rank < ranks_.size(); ++rank) {
        const Committer::Draft draft{.step = step_,
                                     .has_own = has(Layout::kHasOwnParts),
                                     .has_replicated = has(Layout::kHasReplicatedPart),
                                     .is_before_stop = is_before_stop,
                                     .failure = below(200) == 0 ? "no room" : ""};
        perform(rank, ranks_[rank].committer.on_draft(draft, now_));
    }
}

// Each action is an event of its own, so that a fault can come between any two.
void SnapshotWorld::perform(std::size_t rank, const Committer::Action& action) {
    ranks_[rank].is_busy = true;
    in_round_after(between(0, kLongestMessage), [this, rank, action] {
        Committer& committer = ranks_[rank].committer;
        const auto seal = [&](const Committer::Seal& order) {
            if (!order.parts.empty() && below(200) == 0) {
                failed_.insert(order.parts.front().snapshot);
                return perform(rank, committer.on_sealed("no room"));
            }
            for (const wire::PartName& name : order.parts) {
                state_of_.emplace(name.snapshot, states_);
                hold(rank, name, states_);
            }
            perform(rank, committer.on_sealed(""));
        };
        const auto ask_disk = [&](Committer::AskDisk) {
            const core::SnapshotKeeper& keeper = keeper_of(*ranks_[rank].host);
            perform(rank,
                    committer.on_disk_state({keeper.is_write_due(std::chrono::seconds(300), now_),
                                             keeper.running_job() != nullptr, keeper.written(), keeper.outlook(now_)}));
        };
        std::visit(Cases{seal, ask_disk, [&](Committer::Idle) { on_idle(rank); },
                         [&](const Committer::Vote& order) { vote(order.values); },
                         [&](const Committer::Copy& order) { copy(rank, order, kPiecesOfCopy); },
                         [&](const Committer::Commit& order) {
                             commit(rank, order);
                         }},
                   action);
    });
}

void SnapshotWorld::vote(const Committer::Values& values) {
    greatest_.resize(values.size());
    std::ranges::transform(greatest_, values, greatest_.begin(), std::ranges::max);
    if (++voters_ < ranks_.size()) {
        return;
    }
    voters_ = 0;
    const Committer::Values result = std::exchange(greatest_, {});
    for (std::size_t rank = 0; rank < ranks_.size(); ++rank) {
        perform(rank, ranks_[rank].committer.on_voted(result));
    }
}

// The ranks of a node share its link, so each part takes as long as all own parts of the node would.
void SnapshotWorld::copy(std::size_t rank, const Committer::Copy& order, int pieces_left) {
    Rank& sender = ranks_[rank];
    const Host& to = *ranks_.at(order.to.rank).host;
    auto outcome = state::CopyOutcome::kHeld;
    if (now_ < to.link_broken_until) {
        outcome = state::CopyOutcome::kFailed;
        failed_copies_.insert(order.part.snapshot);
    } else if (to.is_leaving) {
        outcome = state::CopyOutcome::kLeaving;
    } else if (!to.memory.contains(order.part) && pieces_left > 0) {
        return in_round_after((node_bytes_ - replicated_bytes_) / link_speed_ / kPiecesOfCopy,
                              [this, rank, order, pieces_left] { copy(rank, order, pieces_left - 1); });
    } else if (!to.memory.contains(order.part)) {
        hold(order.to.rank, order.part, sender.host->memory.at(order.part));
    }
    sender.has_copy_failed = outcome == state::CopyOutcome::kFailed;
    if (sender.host->is_leaving) {
        sender.committer.on_leaving();
    }
    perform(rank, sender.committer.on_copied(outcome, "no answer", now_));
}

void SnapshotWorld::commit(std::size_t rank, const Committer::Commit& order) {
    Rank& one = ranks_[rank];
    print(one.host->name + " commits " + wire::to_text(order.id) + " on terms " +
          std::to_string(to_number(order.terms)));
    counted_ = order.id;
    have_counted_.insert(order.id);
    if (one.has_copy_failed) {
        failed_copies_.insert(order.id);
    }
    mark_.step = order.id.step;
    ask(*one.host, core::request::KeepOnDisk{one.committer.on_disk(), one.committer.older_on_disk()});
    ask(*one.host, core::request::Commit{order.id, order.terms});
    perform(rank, Committer::Idle());
}

void SnapshotWorld::on_idle(std::size_t rank) {
    Rank& one = ranks_[rank];
    one.is_busy = false;
    drop(one, std::bind_front(&Committer::is_unwanted, &one.committer));
    if (one.host->is_leaving) {
        one.committer.on_leaving();
    }
    const Committer::Action action = one.committer.hand_over({one.held.begin(), one.held.end()});
    if (!std::holds_alternative<Committer::Idle>(action)) {
        perform(rank, action);
    }
}

void SnapshotWorld::hold(std::size_t rank, const wire::PartName& name, Content content) {
    Host& host = *ranks_[rank].host;
    print(host.name + " holds " + wire::to_text(name));
    ranks_[rank].held.insert(name);
    host.memory[name] = content;
    ask(host, core::request::Hold{name, static_cast<std::uint64_t>(bytes_of(name))});
}

// Returns false if the agent still needs one of the parts.
bool SnapshotWorld::drop(Rank& rank, const std::function<bool(const wire::PartName&)>& is_unwanted) {
    Host& host = *rank.host;
    bool are_all_dropped = true;
    for (const wire::PartName& name : std::vector(rank.held.begin(), rank.held.end())) {
        if (!is_unwanted(name)) {
            continue;
        }
        const bool is_forced = without_ == Without::kWriteBeforeDrop && name.snapshot.world_size != ranks_.size();
        if (waits_for_hung_disk(host, name)) {
            host.failed_writes.insert(name.snapshot);
        }
        if (ask(host, core::request::Drop{name, is_forced}).code == wire::PartAnswer::Code::kBusy) {
            are_all_dropped = false;
            continue;
        }
        print(host.name + " drops " + wire::to_text(name));
        rank.held.erase(name);
    }
    return are_all_dropped;
}

// A snapshot is about to be taken. Those of earlier rounds can go only when one of this round counts.
void SnapshotWorld::check_memory() const {
    const std::size_t max_parts =
        (has(Layout::kHasOwnParts) ? 2 * ranks_per_node_ : 0) + (has(Layout::kHasReplicatedPart) ? 1 : 0);
    for (const Host* const host : nodes_) {
        if (counted_.generation == generation_ && host->memory.size() > max_parts) {
            throw Violation(Invariant::kMemoryIsBounded, host->name + " holds more than one snapshot before the next");
        }
    }
}

}  // namespace ddl::sim
