#include "state/check/sample.hpp"

#include <algorithm>
#include <iterator>
#include <numbers>
#include <numeric>
#include <utility>

#include "state/check/notes.hpp"
#include "state/format/checksum.hpp"

namespace ddl::state {
namespace {

constexpr std::size_t kBlocksOfAllTensors = 1024;
constexpr std::size_t kMaxBlocksOnHost = 256;
// Fewer blocks are sampled on a GPU, because copying each block takes a call to the driver.
constexpr std::size_t kMaxBlocksOnDevice = 32;
constexpr std::size_t kMaxSampledTensors = 4096;
constexpr std::size_t kMaxTextBytes = 200;

// Returns the indexes of up to `wanted` of a tensor's blocks, in the order in which they are sampled. A stride based on
// the golden ratio spreads any number of samples evenly, and does not stay in one column of a matrix. The last and the
// first block come second and third, since a struct tends to have its counters at its ends.
std::vector<std::size_t> sampled_blocks(std::size_t blocks, std::size_t wanted) {
    const std::size_t inner = blocks - std::min<std::size_t>(blocks, 2);
    auto stride = static_cast<std::size_t>(static_cast<double>(inner) / std::numbers::phi);
    while (std::gcd(stride, inner) != 1) {
        ++stride;
    }
    std::vector<std::size_t> order;
    for (std::size_t count = 1; count <= std::min(inner, wanted); ++count) {
        order.push_back(1 + count * stride % inner);
    }
    order.insert(order.begin() + (inner > 0 ? 1 : 0), {blocks - 1, 0});
    order.resize(std::min(blocks, wanted));
    return order;
}

}  // namespace

void read_blocks(std::string& to, std::string_view tensor, std::size_t wanted, DeviceMemory& memory) {
    const bool is_on_device = memory.enter(tensor);
    wanted = std::clamp<std::size_t>(wanted, 1, is_on_device ? kMaxBlocksOnDevice : kMaxBlocksOnHost);
    const auto blocks = sampled_blocks((tensor.size() + kBlockBytes - 1) / kBlockBytes, wanted);
    to.resize(blocks.size() * kBlockBytes);
    for (char* target = to.data(); const std::size_t block : blocks) {
        const std::string_view source = tensor.substr(block * kBlockBytes, kBlockBytes);
        if (is_on_device) {
            memory.start_copy(target, source);
        } else {
            source.copy(target, source.size());
        }
        target += kBlockBytes;
    }
    memory.finish_copies();
}

std::vector<Sample> take_samples(std::span<const CheckedTensor> tensors, DeviceMemory& memory) {
    std::vector<Sample> samples(std::min(tensors.size(), kMaxSampledTensors));
    for (std::size_t index = 0; index < samples.size(); ++index) {
        const auto& [label, bytes] = tensors[index * tensors.size() / samples.size()];
        Sample& sample = samples[index];
        sample = {Moment::kSnapshot, checksum_of(label.name) - checksum_of(label.type), bytes.size(), {}, label};
        if (label.type == kTextType) {
            sample.bytes = bytes.substr(0, kMaxTextBytes);
        } else {
            memory.await_work(bytes);
            read_blocks(sample.bytes, bytes, kBlocksOfAllTensors / samples.size(), memory);
        }
    }
    return samples;
}

std::string encode_note(std::vector<Sample> samples) {
    return note_of(kSamplesMagic, std::move(samples));
}

std::vector<Sample> decode_notes(std::string_view bytes) {
    std::vector<Sample> samples;
    for (std::vector<Sample>& note : notes_in<std::vector<Sample>>(kSamplesMagic, bytes)) {
        std::ranges::move(note, std::back_inserter(samples));
    }
    return samples;
}

}  // namespace ddl::state
