// Moves bytes between a GPU and ordinary host memory, through a few small pinned buffers called slots.
//
// The GPU reaches the speed of its link only with pinned memory. But pinning a whole state takes seconds in each new
// process, and delays its death. So several threads each use two slots in turn: the GPU copies one while the thread
// copies the other. A process pins the slots at their first use, and keeps them.
//
// The functions block, and do not wait for the program's queued GPU work. They throw as check_driver() does. They never
// merge two buffers into one copy, because CUDA refuses a copy that spans two allocations. Any thread may call them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string_view>
#include <vector>

#include "state/memory/copy_plan.hpp"
#include "state/memory/cuda_scope.hpp"

namespace ddl::state {

inline constexpr std::size_t kSlotBytes = std::size_t{4} << 20U;

// A stretch of one buffer, and its place in a slot.
struct SlotSegment {
    std::size_t buffer = 0;
    std::size_t offset = 0;
    std::size_t size = 0;
    std::size_t offset_in_slot = 0;
};
using SlotLoad = std::vector<SlotSegment>;
// Divides the bytes of the buffers among as few slots as their order allows. Each segment begins at a multiple of 32
// bytes in its buffer, so that no element of a tensor is split. This function does no I/O.
[[nodiscard]] std::vector<SlotLoad> pack_into_slots(std::span<const ByteCopy> copies);

// A read with kBackground takes fewer threads, and pauses while the process runs a read with kAwaited.
enum class Urgency : std::uint8_t { kAwaited, kBackground };

// Gets the bytes of the buffer with the index `buffer` from `offset` on. Several threads call it at once.
using SegmentReader = std::function<void(std::size_t buffer, std::size_t offset, std::string_view bytes)>;
// Returns a reader that stores the bytes at each copy's `to`. The copies must outlive it.
[[nodiscard]] SegmentReader copy_to_targets(std::span<const ByteCopy> copies);

// Reads each `from`, which must lie in the scope's context, and passes its bytes to `reader`. It ignores each `to`.
void read_from_device(const CudaScope& scope, std::span<const ByteCopy> copies, const SegmentReader& reader,
                      Urgency urgency);
// Performs the copies, whose targets must lie in the scope's context.
void write_to_device(const CudaScope& scope, std::span<const ByteCopy> copies);

// Returns whether the driver has refused to pin a slot. Transfers through that slot work, but are slower.
[[nodiscard]] bool has_unpinned_slots();

}  // namespace ddl::state
