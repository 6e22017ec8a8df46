#include "state/api/state_sample.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "state/io/io.hpp"
#include "state/memory/copy_plan.hpp"
#include "state/memory/device_memory.hpp"

namespace ddl::state {
namespace {

constexpr std::uint64_t kSampledStretches = 16;
constexpr std::uint64_t kStretchBytes = 4096;

void append_from_any_memory(std::string& to, std::string_view from, DeviceMemory& memory) {
    if (!memory.await_work(from)) {
        to += from;
        return;
    }
    const std::size_t offset = to.size();
    to.resize(offset + from.size());
    memory.start_copy(&to[offset], from);
    memory.finish_copies();
}

}  // namespace

std::string sample_of_pieces(std::span<const ListedPiece> pieces) try {
    CopyPlan whole;
    for (const ListedPiece& piece : pieces) {
        if (!piece.bytes.empty()) {
            whole.push_back({piece.bytes});
        }
    }
    const std::uint64_t size = bytes_in(whole);
    const std::uint64_t distance = std::max(kStretchBytes, (size + kSampledStretches - 1) / kSampledStretches);
    std::string sample = std::to_string(size) + " ";
    DeviceMemory memory;
    for (const CopyPlan& section : batches_of(whole, distance)) {
        const std::size_t end = sample.size() + kStretchBytes;
        for (const PlannedCopy& copy : section) {
            append_from_any_memory(sample, copy.from.substr(0, end - sample.size()), memory);
        }
    }
    return sample;
} catch (const CopyFailed& error) {
    warn_once_per_process(
        concat({"snapshots: the initial state cannot be read, so it does not tell this training "
                "from others: ",
                error.what()}));
    return {};
}

}  // namespace ddl::state
