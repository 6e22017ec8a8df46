#include "state/check/weight_reading.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "state/check/sample.hpp"
#include "state/format/checksum.hpp"
#include "state/memory/copy_plan.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

constexpr std::size_t kWatchedBlocksOnHost = 32;
// Each block on a GPU takes a call to the driver. A reading shares this many among its tensors, but reads one of each.
constexpr std::size_t kWatchedBlocksOnDevice = 256;
// At a snapshot, a weight on a GPU is read whole up to this size. A larger one has a sum from its GPU, or else samples.
constexpr std::size_t kMaxWholeOnDevice = std::size_t{64} << 10U;
constexpr std::size_t kBlocksInPlaceOfSum = 8;
constexpr std::size_t kScannedBytesAtOnce = std::size_t{4} << 20U;

Finiteness finiteness_of(std::string_view type, std::string_view bytes) {
    const std::optional<FloatFormat> format = FloatFormat::of(type);
    return format ? format->finiteness(bytes) : Finiteness::kFinite;
}

// Returns the bytes in host memory. Those of a GPU are copied into `copy`.
std::string_view on_host(std::string_view bytes, std::string& copy, DeviceMemory& memory) {
    if (!memory.await_work(bytes)) {
        return bytes;
    }
    copy.resize(bytes.size());
    memory.start_copy(copy.data(), bytes);
    memory.finish_copies();
    return copy;
}

Finiteness scan_whole(const WatchedTensor& tensor, std::string& copy, DeviceMemory& memory) {
    Finiteness worst = Finiteness::kFinite;
    for (std::size_t offset = 0; offset < tensor.bytes.size(); offset += kScannedBytesAtOnce) {
        const std::string_view bytes = on_host(tensor.bytes.substr(offset, kScannedBytesAtOnce), copy, memory);
        worst = std::max(worst, finiteness_of(tensor.role.type, bytes));
    }
    return worst;
}

// A digest must not depend on the other tensors of the list, which may differ between ranks. So on a GPU it covers
// only the blocks that every reading has.
void read_tensor(TensorReading& to, const WatchedTensor& tensor, bool is_whole, std::size_t share,
                 DeviceMemory& memory) {
    const bool is_on_device = memory.enter(tensor.bytes);
    std::string sample;
    const std::size_t on_device =
        is_whole && tensor.device_sum == 0 && tensor.bytes.size() > kMaxWholeOnDevice ? kBlocksInPlaceOfSum : 1;
    const std::size_t compared = is_on_device ? on_device : kWatchedBlocksOnHost;
    read_blocks(sample, tensor.bytes, is_on_device ? std::max(compared, share) : compared, memory);
    to.now = finiteness_of(tensor.role.type, sample);
    to.digest = checksum_of(std::string_view(sample).substr(0, compared * kBlockBytes)) + tensor.device_sum;
    if (is_whole && (!is_on_device || tensor.bytes.size() <= kMaxWholeOnDevice)) {
        to.digest = sum_of_words(on_host(tensor.bytes, sample, memory));
    }
}

}  // namespace

// A weight that cannot be read is tried again at the next call.
bool WeightReader::note_initial(std::span<const WatchedTensor> tensors) try {
    DeviceMemory memory;
    std::string copy;
    for (const WatchedTensor& tensor : tensors) {
        if (tensor.role.is_weight && FloatFormat::of(tensor.role.type) && !at_start_.contains(tensor.role.name)) {
            at_start_.emplace(tensor.role.name, scan_whole(tensor, copy, memory));
        }
    }
    const auto with_nan =
        std::ranges::count_if(at_start_, [](const auto& one) { return one.second == Finiteness::kNan; });
    return 2 * with_nan > std::ssize(at_start_);
} catch (const ddlaunch::CheckpointError&) {
    return false;
}

void WeightReader::forget_nan() {
    for (auto& [name, finiteness] : at_start_) {
        finiteness = finiteness == Finiteness::kNan ? Finiteness::kFinite : finiteness;
    }
}

WeightReading WeightReader::read(std::uint64_t step, std::span<const WatchedTensor> tensors, Depth depth) {
    WeightReading reading{.step = step};
    for (const WatchedTensor& tensor : tensors) {
        const auto known = at_start_.find(tensor.role.name);
        reading.tensors.push_back({tensor.role, known != at_start_.end() ? known->second : Finiteness::kNan});
    }
    try {
        DeviceMemory memory(depth == Depth::kWithoutWaiting ? DeviceMemory::Ways::kOnlyFast
                                                            : DeviceMemory::Ways::kFastOrPlain);
        for (std::size_t index = 0; index < tensors.size(); ++index) {
            const WatchedTensor& tensor = tensors[index];
            if (depth == Depth::kWithoutWaiting) {
                reading.is_unsynchronized = memory.enter(tensor.bytes) || reading.is_unsynchronized;
            } else {
                memory.await_work(tensor.bytes);
            }
            const bool is_whole = depth == Depth::kSnapshot && tensor.role.is_weight && tensor.role.source >= 0;
            const std::size_t share = depth == Depth::kSnapshot ? 1 : kWatchedBlocksOnDevice / tensors.size();
            read_tensor(reading.tensors[index], tensor, is_whole, share, memory);
        }
        reading.is_comparable = true;
    } catch (const ddlaunch::CheckpointError&) {  // NOLINT(bugprone-empty-catch): the reading is not comparable
    }
    return reading;
}

void scan_part(WeightReading& reading, const PieceTable& table, std::string_view bytes) {
    // Several weights have one piece if a framework stacks its layers.
    std::map<std::string_view, Finiteness> scanned;
    for (TensorReading& tensor : reading.tensors) {
        if (tensor.at_start == Finiteness::kNan) {
            continue;
        }
        const auto [entry, is_new] = scanned.try_emplace(tensor.role.piece, Finiteness::kFinite);
        for (const Piece* const piece : is_new ? table.find(tensor.role.piece) : std::vector<const Piece*>()) {
            const std::string_view stored = piece->bytes() > 0 ? bytes.substr(piece->position, piece->bytes()) : "";
            entry->second = std::max(entry->second, finiteness_of(piece->type, stored));
        }
        tensor.now = std::max(tensor.now, entry->second);
    }
}

std::string non_finite_text(const WeightReading& reading, const std::string& place) {
    const auto found = std::ranges::find_if(reading.tensors, [](const auto& one) { return one.now > one.at_start; });
    if (found == reading.tensors.end()) {
        return "";
    }
    return concat({"the weights are no longer finite: `", found->role.name, "` holds ",
                   found->now == Finiteness::kNan ? "NaN" : "infinity", place, " at step ",
                   std::to_string(reading.step)});
}

std::string digests_of_source(const WeightReading& reading, int rank) {
    std::string words;
    for (const TensorReading& tensor : reading.tensors) {
        words += tensor.role.source == rank ? wire::encode_words({checksum_of(tensor.role.name), tensor.digest}) : "";
    }
    return words;
}

std::vector<TensorRole> differing_tensors(const WeightReading& reading, int source, std::string_view digests) {
    std::map<std::uint64_t, std::uint64_t> by_name;
    for (std::size_t word = 0; word + 1 < digests.size() / wire::kWordBytes; word += 2) {
        by_name[wire::word_at(digests, word)] = wire::word_at(digests, word + 1);
    }
    std::vector<TensorRole> differing;
    for (const TensorReading& tensor : reading.tensors) {
        const auto other = by_name.find(checksum_of(tensor.role.name));
        if (tensor.role.source == source && other != by_name.end() && other->second != tensor.digest) {
            differing.push_back(tensor.role);
        }
    }
    return differing;
}

UserMessage drift_message(const TensorRole& tensor, int rank, std::uint64_t step) {
    if (!tensor.is_weight) {
        return {
            .what = concat({"`", tensor.name, "` is named as replicated, but differs between the ranks, so a resume ",
                            "would give some of them another rank's value"}),
            .remedy = "name it as `own` state, or keep it equal on all ranks"};
    }
    const std::string what = concat({"the replicas have drifted apart: `", tensor.name, "` differs between ranks ",
                                     std::to_string(tensor.source), " and ", std::to_string(rank), " at step ",
                                     std::to_string(step), ", probably because "});
    switch (tensor.cause) {
        case DriftCause::kBypass:
            return {.what = what + "the training bypasses the DDP wrapper, which then averages no gradients",
                    .remedy = "compute the loss by calling the wrapper itself, not its `module` or an unwrapped model"};
        case DriftCause::kUnfrozen:
            return {.what = what + "it was frozen when DDP wrapped the model, so DDP does not average its gradients",
                    .remedy = "wrap the model again after unfreezing weights"};
        case DriftCause::kDeclaration:
            return {.what = what + "the ranks begin with other values or do not average their gradients",
                    .remedy = "keep it equal on all ranks, or name it as `own` state"};
        default:
            return {
                .what = what + "some steps bypass the wrapper, or only some ranks make a change or an update",
                .remedy = "let each step call the wrapper, and give all ranks the same rates, clipping and updates"};
    }
}

}  // namespace ddl::state
