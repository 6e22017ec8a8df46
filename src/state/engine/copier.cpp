#include "state/engine/copier.hpp"

#include <algorithm>
#include <utility>

#include "base/concat.hpp"
#include "base/one_of.hpp"
#include "os/clock.hpp"
#include "state/engine/part_transfer.hpp"
#include "state/format/part_format.hpp"
#include "worker/planned_stop.hpp"
#include "worker/quiet_thread.hpp"

namespace ddl::state {
namespace {

using wire::PartAction;

constexpr std::chrono::milliseconds kLookAtPins(20);
constexpr std::chrono::milliseconds kLookForStop(100);
// When the store is lost, the round usually ends within this time. The user is warned only if it does not.
constexpr std::chrono::seconds kRoundEndsWithin(10);

Committer::Place place_of(const SnapshotSession& session) {
    const ddlaunch::World& world = session.world;
    return {.rank = static_cast<std::uint64_t>(world.rank),
            .first_on_node = static_cast<std::uint64_t>(world.rank - world.local_rank),
            .ranks_on_node = static_cast<std::uint64_t>(world.local_world_size),
            .any_world_size = session.options.any_world_size,
            .uses_pieces = session.uses_pieces};
}

bool has_data(const SnapshotDraft::Part& part) {
    return part.buffer && part.buffer->size() > 0;
}

}  // namespace

Copier::Copier(SnapshotSession& session, const ResumeTask& task, Exchange exchange)
    : session_(session),
      exchange_(std::move(exchange)),
      resumed_(task.chosen),
      committer_(place_of(session), task),
      thread_(worker::start_quiet_thread([this] { run(); })) {
}

Copier::~Copier() {
    {
        const std::lock_guard lock(mutex_);
        session_.is_closing = true;
    }
    changed_.notify_all();
    exchange_.interrupt();
    thread_.join();
    exchange_.retire();
}

void Copier::submit(SnapshotDraft draft) {
    const std::lock_guard lock(mutex_);
    progress_.counts = false;
    if (!progress_.is_over) {
        draft_ = std::move(draft);
        progress_.is_busy = true;
        changed_.notify_all();
    }
}

void Copier::give_up(const std::string& reason) {
    const std::lock_guard lock(mutex_);
    reason_to_give_up_ = reason;
    changed_.notify_all();
}

Copier::Progress Copier::await(std::chrono::milliseconds limit) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, limit, [this] { return !progress_.is_busy; });
    return progress_;
}

void Copier::run() try {
    worker::yield_to_training();
    carry_out(committer_.adopt_resumed());
    for (Progress progress{.is_busy = false};;) {
        progress.is_pinned = !session_.pool.drop([this](const auto& name) { return is_unwanted(name); });
        if (worker::is_node_leaving()) {
            committer_.on_leaving();
            carry_out(committer_.hand_over(session_.pool.held()));
        }
        std::unique_lock lock(mutex_);
        progress_ = draft_ ? progress_ : progress;
        changed_.notify_all();
        changed_.wait_for(lock, progress.is_pinned ? kLookAtPins : kLookForStop,
                          [this] { return draft_ || session_.is_closing || !reason_to_give_up_.empty(); });
        if (session_.is_closing || !reason_to_give_up_.empty()) {
            throw std::runtime_error(reason_to_give_up_);
        }
        if (std::optional<SnapshotDraft> draft = std::exchange(draft_, std::nullopt)) {
            lock.unlock();
            process(*draft, progress);
        }
    }
} catch (const std::exception& error) {
    if (!session_.is_closing) {
        exchange_.leave();
    }
    std::unique_lock lock(mutex_);
    progress_ = {.is_busy = false, .is_over = true};
    changed_.notify_all();
    if (!changed_.wait_for(lock, kRoundEndsWithin, [this] { return session_.is_closing.load(); })) {
        warn_of_snapshots(concat({"no more are taken in this round: ", error.what()}));
    }
}

bool Copier::is_unwanted(const wire::PartName& name) const {
    const bool is_protected = protects_resumed_ && name.snapshot == resumed_ && committer_.drafts() > 0;
    return !is_protected && committer_.is_unwanted(name);
}

void Copier::process(SnapshotDraft& draft, Progress& progress) {
    progress.folder_bytes = pack_draft(draft);
    const auto& [own, replicated] = draft.parts;
    const DraftVerdict verdict = session_.judge ? session_.judge(draft, exchange_) : DraftVerdict();
    const Committer::Draft facts{.step = draft.step,
                                 .taken_at = draft.taken_at,
                                 .has_own = has_data(own),
                                 .has_replicated = has_data(replicated),
                                 .is_before_stop = draft.is_before_stop,
                                 .replicated_checksum = replicated.checksum.value(),
                                 .stall = draft.stall,
                                 .stalled_at = draft.stalled_at,
                                 .failure = draft.failure,
                                 .has_fixed_size = !draft.fixed_size_cause.empty(),
                                 .verdict = verdict};
    session_.size_notes.set_cause(draft.fixed_size_cause);
    carry_out(committer_.on_draft(facts, os::now()), &draft);
    progress.stall = session_.options.stall_budget > 0 ? stall_account_.add(committer_.longest_stall())
                                                       : recurring_cost_.add(committer_.job_stall());
    progress.loses_replica = verdict.loses_replica;
    progress.counts = committer_.counts();
    progress.failures = progress.counts ? 0 : progress.failures + 1;
}

// Performs `action` and all that follow, until the Committer returns Idle. Only the actions Seal and Commit use
// `draft`, which may otherwise be null.
void Copier::carry_out(Committer::Action action, SnapshotDraft* draft) {
    const Cases perform{
        [this](const Committer::Vote& vote) { return committer_.on_voted(exchange_.greatest(vote.values)); },
        [this, draft](const Committer::Seal& order) { return committer_.on_sealed(seal(order, *draft)); },
        [this](const Committer::Copy& order) { return copy(order); },
        [this](Committer::AskDisk) { return committer_.on_disk_state(ask_about_disk()); },
        [this, draft](const Committer::Commit& order) {
            commit(order, draft->taken_at);
            return Committer::Action();
        },
        [](Committer::Idle) {
            return Committer::Action();
        }};
    while (!std::holds_alternative<Committer::Idle>(action)) {
        action = std::visit(perform, action);
    }
    for (const std::string& warning : committer_.take_warnings()) {
        warn_of_snapshots(warning);
    }
}

// Seals this rank's parts and hands them to the agent. Returns the error message, or an empty string on success.
std::string Copier::seal(const Committer::Seal& order, SnapshotDraft& draft) try {
    for (const wire::PartName& name : order.parts) {
        SnapshotDraft::Part& part = draft.parts.at(name.index == name.snapshot.replicated_index() ? 1 : 0);
        StateBuffer buffer = part.buffer ? std::move(*part.buffer) : session_.pool.take(name.index);
        const std::string trailer = encode_trailer(name, part.bytes, order.taken_at, part.index);
        part.checksum.add(trailer);
        buffer.append(trailer);
        buffer.seal(stamp_of(name.snapshot), part.checksum.value());
        if (buffer.is_on_disk()) {
            committer_.warn_once("overflow",
                                 concat({"too little memory is free, so rank ", std::to_string(session_.world.rank),
                                         " takes them on disk, which is slower: ", session_.agent.directory()}));
        }
        session_.pool.hold(name, std::move(buffer));
        session_.pool.expect(name.index, part.bytes);
    }
    return {};
} catch (const ddlaunch::CheckpointError& error) {
    return error.what();
}

// Sends a part to another rank. It reads the part through a descriptor from the agent, and not from the pool's buffer,
// because the pool may move the part to disk at any time.
Committer::Action Copier::copy(const Committer::Copy& order) {
    const CopyResult result = copy_to(session_, order.to, order.part, session_.agent.get(order.part).get());
    if (worker::is_node_leaving()) {
        committer_.on_leaving();
    }
    return committer_.on_copied(result.outcome, result.error, os::now());
}

Committer::DiskState Copier::ask_about_disk() const {
    const auto interval = static_cast<std::uint64_t>(session_.options.disk_interval.count());
    const std::string kept = kept_on_disk(committer_.on_disk(), committer_.older_on_disk());
    const AgentParts::Answer answer = session_.agent.ask(PartAction::kDisk, kept, -1, interval);
    return {.is_due = answer.value != 0,
            .is_busy = answer.code == wire::PartAnswer::Code::kBusy,
            .written = wire::snapshot_in_name(answer.text).value_or(wire::SnapshotId()),
            .outlook = session_.agent.outlook()};
}

void Copier::commit(const Committer::Commit& order, std::uint64_t taken_at) const {
    const AgentParts& agent = session_.agent;
    agent.ask(PartAction::kDisk, kept_on_disk(committer_.on_disk(), committer_.older_on_disk()));
    agent.commit(order.id, order.terms);
    if (session_.on_commit) {
        session_.on_commit();
    }
    if (order.id.has(wire::SnapshotId::kNotFinite)) {
        return;
    }
    if (session_.on_finite_commit) {
        session_.on_finite_commit(order.id);
    }
    session_.size_notes.on_committed(order.id);
    publish_snapshot(order.id.step, taken_at);
    if (session_.world.rank == 0) {
        session_.put_mark(order.id, committer_.drafts());
    }
}

}  // namespace ddl::state
