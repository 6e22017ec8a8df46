#include "state/engine/loaded_snapshot.hpp"

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "base/concat.hpp"
#include "state/engine/resumed_parts.hpp"
#include "state/memory/device_memory.hpp"

namespace ddl::state {
namespace {

using ddlaunch::Buffer;
using ddlaunch::SnapshotPart;

std::size_t size_of_all(const std::vector<Buffer>& buffers) {
    std::size_t size = 0;
    for (const Buffer& buffer : buffers) {
        size += buffer.size();
    }
    return size;
}

[[noreturn]] void refuse_size(std::uint64_t step, std::size_t has, std::size_t wanted) {
    throw std::invalid_argument(
        concat({"snapshots: the part of step ", std::to_string(step), " has ", std::to_string(has),
                " bytes to read, but the buffers to fill have ", std::to_string(wanted)}));
}

}  // namespace

LoadedSnapshot::LoadedSnapshot(const SnapshotSession& session, Resumed& resumed,
                               const std::optional<ddlaunch::Store>& store, const WaitLimit& limit)
    : agent_(session.agent),
      id_(resumed.task.chosen),
      of_round_(resumed.task.next),
      local_world_size_(session.world.local_world_size),
      is_from_memory_(resumed.is_from_memory) {
    of_round_.step = id_.step;
    parts_[0].image = std::move(resumed.own);
    parts_[1].image = std::move(resumed.replicated);
    std::uint64_t taken_at = 0;
    auto access = std::make_unique<ResumedParts>(session, resumed.task, store, limit);
    const auto rank = static_cast<std::uint64_t>(session.world.rank);
    for (std::uint64_t index = rank % id_.world_size; Part & one : parts_) {
        if (one.image) {
            const std::string_view data = one.image->bytes().substr(kCheckpointHeaderBytes);
            one.contents = decode_part({id_, index}, data).value_or(PartContents());
            taken_at = std::max(taken_at, one.contents.taken_at);
            access->add_whole(index, one.contents);
        }
        index = id_.replicated_index();
    }
    if (session.uses_pieces && id_.has(wire::SnapshotId::kHasPieces)) {
        pieces_.emplace(std::move(access), id_.world_size,
                        proportional_rank(rank, of_round_.world_size, id_.world_size));
    }
    if (taken_at > 0) {
        publish_snapshot(id_.step, taken_at);
    }
}

std::string_view LoadedSnapshot::bytes(SnapshotPart part) const {
    return parts_[part == SnapshotPart::kOwn ? 0 : 1].contents.bytes;
}

void LoadedSnapshot::read(SnapshotPart part, std::size_t offset, const std::vector<Buffer>& buffers) const {
    std::string_view rest = bytes(part).substr(std::min(offset, bytes(part).size()));
    if (size_of_all(buffers) > rest.size()) {
        refuse_size(step(), rest.size(), size_of_all(buffers));
    }
    DeviceMemory memory;
    for (const Buffer& buffer : buffers) {
        memory.fill({buffer.data(), buffer.size()}, rest);
        rest.remove_prefix(buffer.size());
    }
}

void LoadedSnapshot::fill(const std::vector<Buffer>& buffers) const {
    const SnapshotPart part = parts_[0].image ? SnapshotPart::kOwn : SnapshotPart::kReplicated;
    if (size_of_all(buffers) != bytes(part).size()) {
        refuse_size(step(), bytes(part).size(), size_of_all(buffers));
    }
    read(part, 0, buffers);
}

std::string LoadedSnapshot::folder(SnapshotPart part) {
    const std::lock_guard lock(mutex_);
    Part& one = parts_[part == SnapshotPart::kOwn ? 0 : 1];
    if (!one.folder) {
        const std::size_t size = one.image ? one.image->bytes().size() - one.contents.bytes.size() : 0;
        auto folder =
            std::make_unique<StagingFolder>(agent_, of_round_, size * static_cast<std::size_t>(local_world_size_));
        folder->fill(one.contents.files);
        one.folder = std::move(folder);
    }
    return one.folder->path();
}

}  // namespace ddl::state
