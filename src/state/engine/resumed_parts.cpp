#include "state/engine/resumed_parts.hpp"

#include <algorithm>
#include <thread>

#include "base/concat.hpp"
#include "state/engine/part_transfer.hpp"
#include "state/engine/resume_codec.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {
namespace {

// A reader tries the next holder if one is silent for this long. Only the last attempt uses the resume's full timeout.
constexpr std::chrono::milliseconds kSilentHolderTimeout(10000);
constexpr int kRangeAttempts = 3;
constexpr std::chrono::milliseconds kRangeRetryPause(500);

// Returns the store key of the HolderMap. The key depends only on the training, so each resume overwrites the map of
// the previous resume.
std::string holders_key(const wire::SnapshotId& id) {
    return "ddlaunch/part-holders/" + std::to_string(id.key);
}

std::string unreadable_note_key(wire::TrainingKey key) {
    return "unreadable-snapshot/" + wire::training_name(key);
}

}  // namespace

void publish_holders(ddlaunch::Store store, const ResumeTask& task) {
    store.set(holders_key(task.chosen), encode_holder_map(task.holders));
}

wire::SnapshotId last_unreadable_snapshot(wire::TrainingKey key) {
    return wire::snapshot_in_name(worker::note_text(unreadable_note_key(key))).value_or(wire::SnapshotId());
}

ResumedParts::ResumedParts(const SnapshotSession& session, const ResumeTask& task, std::optional<ddlaunch::Store> store,
                           const WaitLimit& limit)
    : world_(session.world),
      key_(session.tls_key),
      agent_(session.agent),
      id_(task.chosen),
      timeout_(limit.timeout),
      store_(std::move(store)),
      holders_(task.holders) {
    if (limit.round != nullptr) {
        limit_.round = &round_.emplace(*limit.round);
    }
}

std::uint64_t ResumedParts::own_node() const {
    return static_cast<std::uint64_t>(world_.rank - world_.local_rank);
}

PartCopy ResumedParts::open_copy(const wire::PartName& name, const HolderMap::Copy& copy) {
    const ResumeTask::Fetch fetch{{name, copy.node.rank, copy.is_on_disk}, copy.node.contact};
    const auto read_copy = [this, fetch](std::span<const ByteRange> ranges, const RangeConsumer& consume) {
        return fetch.source.rank == own_node() ? read_local_ranges(agent_, fetch.source, ranges, consume)
                                               : fetch_ranges(world_, key_, fetch, ranges, consume, limit_);
    };
    return {place_of_copy(agent_, fetch.source), read_copy};
}

PartReader& ResumedParts::reader_of(std::uint64_t part) {
    if (const auto known = readers_.find(part); known != readers_.end()) {
        return known->second;
    }
    if (holders_.nodes.empty() && store_) {
        try {
            holders_ = decode_holder_map(store_->get(holders_key(id_), timeout_)).value_or(HolderMap());
        } catch (const ddlaunch::StoreError&) {
            limit_.check_round();
            throw;
        }
    }
    const wire::PartName name{id_, part};
    std::vector<PartCopy> copies;
    for (const HolderMap::Copy& copy : holders_.copies_of(part, own_node(), static_cast<std::uint64_t>(world_.rank))) {
        copies.push_back(open_copy(name, copy));
    }
    return readers_.try_emplace(part, name, std::move(copies), warn_of_snapshots).first->second;
}

// Runs `attempt`, and retries while the part's holders are unreachable. If that fails, the function leaves a job note
// and throws. The note makes the next round verify the whole snapshot before it resumes from it.
void ResumedParts::read_or_throw(std::uint64_t part, const std::function<Result<void>(PartReader&)>& attempt) {
    Error error{.message = "", .is_missing = true};
    for (int count = 0; count < kRangeAttempts && error.is_missing; ++count) {
        std::this_thread::sleep_for(count * kRangeRetryPause);
        limit_.check_round();
        limit_.timeout = count + 1 < kRangeAttempts ? std::min(kSilentHolderTimeout, timeout_) : timeout_;
        const Result<void> result = attempt(reader_of(part));
        if (result) {
            return;
        }
        error = result.error();
    }
    worker::put_note(world_.generation, unreadable_note_key(id_.key), wire::to_text(id_));
    const std::string what =
        concat({"cannot read the snapshot of step ", std::to_string(id_.step), ": ", error.message});
    if (error.is_missing) {
        throw_peer_lost(what);
    }
    throw_checkpoint_error(what);
}

PieceTable ResumedParts::read_table(std::uint64_t part) {
    if (const auto whole = whole_.find(part); whole != whole_.end()) {
        std::optional<PieceTable> table = PieceTable::decode(whole->second.table, whole->second.bytes.size());
        if (!table) {
            throw_checkpoint_error(concat({"the table of ", wire::to_text({id_, part}), " is not valid"}));
        }
        return std::move(*table);
    }
    if (part == id_.replicated_index() || !id_.has(wire::SnapshotId::kHasOwnParts)) {
        return {};
    }
    Result<PieceTable> table = PieceTable();
    read_or_throw(part, [&table](PartReader& reader) {
        table = reader.read_table();
        return table ? Result<void>() : unexpected(table.error());
    });
    return std::move(*table);
}

void ResumedParts::read(std::uint64_t part, const std::vector<PartStretch>& stretches, const PartReader::Fill& fill) {
    if (const auto whole = whole_.find(part); whole != whole_.end()) {
        for (const PartStretch& stretch : stretches) {
            fill(stretch.target, whole->second.bytes.substr(stretch.position, stretch.size));
        }
        return;
    }
    read_or_throw(part, [&stretches, &fill](PartReader& reader) { return reader.read(stretches, fill); });
}

}  // namespace ddl::state
