#include "state/engine/round_trip.hpp"

#include <algorithm>
#include <string>

#include "state/engine/background_copy.hpp"

namespace ddl::state {
namespace {

// The first round trip pins the host buffer, and the later ones reuse it.
constexpr std::size_t kRoundTrips = 3;

std::string pattern_of_trip(std::size_t trip, std::size_t size) {
    // The pattern's period is a prime, so that a page that is copied to the wrong place is detected.
    constexpr std::size_t kPrimePeriod = 251;
    std::string bytes;
    for (std::size_t index = 0; index < kPrimePeriod; ++index) {
        bytes += static_cast<char>(index + trip);
    }
    while (bytes.size() < size) {
        bytes.append(bytes, 0, size - bytes.size());
    }
    bytes.resize(size);
    return bytes;
}

}  // namespace

Result<RoundTrip> try_round_trip(std::span<char> device_memory) try {
    RoundTrip result;
    SnapshotDraft draft;
    SnapshotDraft::Part& part = draft.parts[0];
    part.buffer.emplace();
    BackgroundCopy background("", 0, 1);
    for (std::size_t trip = 0; trip < kRoundTrips; ++trip) {
        const std::string pattern = pattern_of_trip(trip, device_memory.size());
        DeviceMemory memory;
        memory.fill(device_memory, pattern);
        part.buffer->reset();
        part.plan.clear();
        const auto began = std::chrono::steady_clock::now();
        plan_copies(part, {{device_memory.data(), device_memory.size()}}, memory);
        background.start(draft);
        background.confirm();
        result.copy_time = std::min(result.copy_time, std::chrono::steady_clock::now() - began);
        if (!draft.failure.empty()) {
            return fail(draft.failure);
        }
        if (part.buffer->data() != pattern) {
            return fail("other bytes have come back");
        }
    }
    const PinnableMapping* const mapping = part.buffer->mapping();
    result.is_pinned = mapping != nullptr && mapping->is_pinned();
    return result;
} catch (const std::exception& error) {
    return fail(error.what());
}

}  // namespace ddl::state
