// A GpuCopy is a copy of the program's buffers in spare memory of the same GPU. Making it takes about a fortieth of the
// time of a copy to the host, and the training can change its state right afterwards. The copy then moves to the host
// in the background, and its GPU memory is freed.
//
// The program may need that memory meanwhile. So a copy is made only if the program has asked for it, or if its
// allocator holds a *tripwire*: a small cached block of ours, which the allocator frees before it reports a lack of
// memory. Freeing the tripwire blocks until all copies have left the GPU.
//
// Any thread may call these functions. They throw as check_driver() does.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "state/memory/buffer.hpp"
#include "state/memory/copy_plan.hpp"
#include "state/memory/device_memory.hpp"

namespace ddl::state {

enum class GpuCopyPermission : std::uint8_t { kNone, kWithTripwire, kAlways };

// Returns whether a copy of `bytes` is worth making, and leaves enough of the GPU's memory for libraries that allocate
// by themselves, such as NCCL. This function does no I/O.
[[nodiscard]] bool has_room_for_gpu_copy(std::uint64_t bytes, std::uint64_t free, std::uint64_t total);

class GpuCopy {
public:
    // Returns whether allocate() would try to make a copy of this size in the scope's context.
    [[nodiscard]] static bool is_possible(const CudaScope& scope, std::uint64_t bytes, GpuCopyPermission permission);
    // Allocates the memory for copies of the plan's buffers. Returns null if that is not possible.
    [[nodiscard]] static std::unique_ptr<GpuCopy> allocate(const CudaScope& scope, const CopyPlan& plan,
                                                           GpuCopyPermission permission);
    GpuCopy(const GpuCopy&) = delete;
    GpuCopy& operator=(const GpuCopy&) = delete;
    ~GpuCopy();

    // Copies the plan's buffers, which must have the sizes that allocate() was given, and waits for that. Returns
    // false if the driver has refused.
    [[nodiscard]] bool fill(const CopyPlan& plan);
    // Names the buffer in which the plan's positions lie. It must not change until move_to_host() has returned, or this
    // object is destroyed. If the buffer has moved to disk, the bytes are written to it at once. May throw NoRoom.
    void set_target(StateBuffer& buffer);
    // Copies the bytes to the target, and frees the GPU memory. Without a target, the bytes are lost. Returns why they
    // are lost, or an empty string. Later calls only return that again. It does not throw.
    std::string move_to_host();

private:
    GpuCopy(const CudaScope& scope, char* start, std::size_t size);

    void copy_to_target(const CudaScope& scope) const;
    void free_memory() noexcept;

    const CudaDriver& driver_;
    const CudaDriver::Location location_;
    const std::size_t size_;

    // The mutex guards the members below.
    std::mutex mutex_;
    // The start of the GPU memory. It is null once that memory has been freed.
    char* start_;
    // The copies in the GPU memory, with their positions in the target.
    CopyPlan plan_;
    std::function<std::uint64_t()> memory_room_;
    int target_file_ = -1;
    char* target_ = nullptr;
    std::string failure_;
};

// The program's allocator calls these two functions for the memory of a tripwire, with the device's context current.
// The first returns null on failure.
[[nodiscard]] void* allocate_tripwire(std::size_t size, int device) noexcept;
void free_tripwire(void* start, std::size_t size, int device) noexcept;
[[nodiscard]] bool has_tripwire(int device);
// Returns how long free_tripwire() has blocked the program since the last call.
[[nodiscard]] std::chrono::nanoseconds take_time_at_tripwires();

}  // namespace ddl::state
