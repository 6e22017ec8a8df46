#include "state/api/snapshot.hpp"

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "base/concat.hpp"
#include "state/api/access.hpp"
#include "state/engine/resumed_parts.hpp"
#include "state/memory/device_memory.hpp"

namespace ddlaunch {
namespace {

std::size_t size_of_all(const std::vector<Buffer>& buffers) {
    std::size_t size = 0;
    for (const Buffer& buffer : buffers) {
        size += buffer.size();
    }
    return size;
}

[[noreturn]] void refuse_size(std::uint64_t step, std::size_t has, std::size_t wanted) {
    throw std::invalid_argument(
        ddl::concat({"snapshots: the part of step ", std::to_string(step), " has ", std::to_string(has),
                     " bytes to read, but the buffers to fill have ", std::to_string(wanted)}));
}

}  // namespace

Snapshot::State::State(const ddl::state::SnapshotSession& session, ddl::state::Resumed& resumed,
                       const std::optional<Store>& store, const ddl::state::WaitLimit& limit)
    : agent(session.agent),
      id(resumed.task.chosen),
      of_round(resumed.task.next),
      local_world_size(session.world.local_world_size),
      is_from_memory(resumed.is_from_memory) {
    of_round.step = id.step;
    parts[0].image = std::move(resumed.own);
    parts[1].image = std::move(resumed.replicated);
    std::uint64_t taken_at = 0;
    auto access = std::make_unique<ddl::state::ResumedParts>(session, resumed.task, store, limit);
    const auto rank = static_cast<std::uint64_t>(session.world.rank);
    for (std::uint64_t index = rank % id.world_size; Part & one : parts) {
        if (one.image) {
            const std::string_view data = one.image->bytes().substr(ddl::state::kCheckpointHeaderBytes);
            one.contents = ddl::state::decode_part({id, index}, data).value_or(ddl::state::PartContents());
            taken_at = std::max(taken_at, one.contents.taken_at);
            access->add_whole(index, one.contents);
        }
        index = id.replicated_index();
    }
    if (session.uses_pieces && id.has(ddl::wire::SnapshotId::kHasPieces)) {
        pieces.emplace(std::move(access), id.world_size,
                       ddl::state::proportional_rank(rank, of_round.world_size, id.world_size));
    }
    if (taken_at > 0) {
        ddl::state::publish_snapshot(id.step, taken_at);
    }
}

ddl::state::PieceReader* detail::SnapshotsAccess::pieces(const Snapshot& snapshot) {
    return snapshot.state_->pieces ? &*snapshot.state_->pieces : nullptr;
}

Snapshot::Snapshot(std::shared_ptr<State> state) : state_(std::move(state)) {
}

std::uint64_t Snapshot::step() const noexcept {
    return state_->id.step;
}

int Snapshot::world_size() const noexcept {
    return static_cast<int>(state_->id.world_size);
}

bool Snapshot::from_memory() const noexcept {
    return state_->is_from_memory;
}

std::string_view Snapshot::bytes(SnapshotPart part) const noexcept {
    return state_->part(part).contents.bytes;
}

void Snapshot::read(SnapshotPart part, std::size_t offset, const std::vector<Buffer>& buffers) const {
    std::string_view rest = bytes(part).substr(std::min(offset, bytes(part).size()));
    if (size_of_all(buffers) > rest.size()) {
        refuse_size(step(), rest.size(), size_of_all(buffers));
    }
    ddl::state::DeviceMemory memory;
    for (const Buffer& buffer : buffers) {
        memory.fill({buffer.data(), buffer.size()}, rest);
        rest.remove_prefix(buffer.size());
    }
}

void Snapshot::fill(const std::vector<Buffer>& buffers) const {
    const SnapshotPart part = state_->parts[0].image ? SnapshotPart::kOwn : SnapshotPart::kReplicated;
    if (size_of_all(buffers) != bytes(part).size()) {
        refuse_size(step(), bytes(part).size(), size_of_all(buffers));
    }
    read(part, 0, buffers);
}

std::string Snapshot::folder(SnapshotPart part) const {
    const std::lock_guard lock(state_->mutex);
    State::Part& one = state_->part(part);
    if (!one.folder) {
        const std::size_t size = one.image ? one.image->bytes().size() - one.contents.bytes.size() : 0;
        auto folder = std::make_unique<ddl::state::StagingFolder>(
            state_->agent, state_->of_round, size * static_cast<std::size_t>(state_->local_world_size));
        folder->fill(one.contents.files);
        one.folder = std::move(folder);
    }
    return one.folder->path();
}

}  // namespace ddlaunch
