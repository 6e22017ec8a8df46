#include "state/memory/gpu_copy.hpp"

#include <algorithm>
#include <atomic>
#include <set>
#include <utility>

#include "state/memory/pages.hpp"

namespace ddl::state {
namespace {

// A smaller state reaches the host in about the time that it takes to allocate GPU memory.
constexpr std::uint64_t kMinGpuCopyBytes = std::uint64_t{32} << 20U;
constexpr std::uint64_t kMinBytesLeftFree = std::uint64_t{2} << 30U;
constexpr std::uint64_t kShareLeftFree = 16;
// cuMemCreate() takes multiples of this size. On a device with a larger granularity it fails, and no copy is made.
constexpr std::size_t kGpuPageBytes = std::size_t{2} << 20U;
// The driver's copies within a GPU are fastest between aligned addresses.
constexpr std::size_t kGpuCopyAlignment = 256;

struct GpuCopies {
    // Once a copy has been lost, the process makes no more, so that it loses only one snapshot.
    std::atomic<bool> has_lost_one = false;
    std::atomic<std::int64_t> nanoseconds_at_tripwires = 0;
    // The mutex guards the members below. It is also held while a copy is allocated or destroyed, so that freeing a
    // tripwire misses no memory.
    std::recursive_mutex mutex;
    std::vector<GpuCopy*> living;
    // The ordinal of each tripwire's device.
    std::multiset<int> tripwires;
};

// The object is never destroyed, because an allocator may free its tripwire while the process exits.
GpuCopies& gpu_copies() {
    static auto* const copies = new GpuCopies;
    return *copies;
}

// Allocates through the calls for virtual memory, because cuMemFree() would wait for all of the program's kernels.
// Returns null if the driver refuses.
char* map_gpu_memory(const CudaDriver& driver, int ordinal, std::size_t size) {
    const CudaDriver::MemoryProperties properties{.device = ordinal};
    const CudaDriver::MemoryAccess access{.device = ordinal};
    std::uint64_t handle = 0;
    if (driver.create_memory(&handle, size, &properties, 0) != 0) {
        return nullptr;
    }
    char* start = nullptr;
    const bool is_reserved = driver.reserve_addresses(&start, size, 0, nullptr, 0) == 0;
    const bool is_mapped = is_reserved && driver.map(start, size, 0, handle, 0) == 0;
    // The mapping keeps the memory alive.
    driver.release_memory(handle);
    if (is_mapped && driver.set_access(start, size, &access, 1) == 0) {
        return start;
    }
    if (is_mapped) {
        driver.unmap(start, size);
    }
    if (is_reserved) {
        driver.free_addresses(start, size);
    }
    return nullptr;
}

void unmap_gpu_memory(const CudaDriver& driver, char* start, std::size_t size) {
    driver.unmap(start, size);
    driver.free_addresses(start, size);
}

}  // namespace

bool has_room_for_gpu_copy(std::uint64_t bytes, std::uint64_t free, std::uint64_t total) {
    return bytes >= kMinGpuCopyBytes && free >= bytes + std::max(kMinBytesLeftFree, total / kShareLeftFree);
}

bool GpuCopy::is_possible(const CudaScope& scope, std::uint64_t bytes, GpuCopyPermission permission) {
    const bool is_permitted =
        permission == GpuCopyPermission::kAlways ||
        (permission == GpuCopyPermission::kWithTripwire && has_tripwire(scope.location().ordinal));
    std::size_t free = 0;
    std::size_t total = 0;
    return is_permitted && scope.driver().can_copy_within_gpu && !gpu_copies().has_lost_one && !copy_way().is_plain() &&
           scope.driver().get_free_memory(&free, &total) == 0 && has_room_for_gpu_copy(bytes, free, total);
}

std::unique_ptr<GpuCopy> GpuCopy::allocate(const CudaScope& scope, const CopyPlan& plan, GpuCopyPermission permission) {
    const std::uint64_t bytes = bytes_in(plan);
    const std::size_t size = round_up(bytes + (plan.size() * kGpuCopyAlignment), kGpuPageBytes);
    const std::lock_guard lock(gpu_copies().mutex);
    if (!is_possible(scope, bytes, permission)) {
        return nullptr;
    }
    char* const start = map_gpu_memory(scope.driver(), scope.location().ordinal, size);
    return std::unique_ptr<GpuCopy>(start != nullptr ? new GpuCopy(scope, start, size) : nullptr);
}

GpuCopy::GpuCopy(const CudaScope& scope, char* start, std::size_t size)
    : driver_(scope.driver()), location_(scope.for_other_thread()), size_(size), start_(start) {
    gpu_copies().living.push_back(this);
}

GpuCopy::~GpuCopy() {
    const std::lock_guard lock(gpu_copies().mutex);
    std::erase(gpu_copies().living, this);
    free_memory();
}

void GpuCopy::free_memory() noexcept try {
    if (char* const start = std::exchange(start_, nullptr)) {
        const CudaScope scope(driver_, location_);
        unmap_gpu_memory(driver_, start, size_);
    }
} catch (const ddlaunch::CheckpointError&) {  // NOLINT(bugprone-empty-catch): the context has failed
}

bool GpuCopy::fill(const CopyPlan& plan) try {
    const std::lock_guard lock(mutex_);
    if (start_ == nullptr) {
        return false;
    }
    const CudaScope scope(driver_, location_);
    CudaStream stream(scope);
    for (char* to = start_; const auto& [from, position] : plan) {
        check_driver(driver_.within_device(to, from.data(), from.size(), stream.get()), "cuMemcpyDtoDAsync");
        plan_.push_back({{to, from.size()}, position});
        to += round_up(from.size(), kGpuCopyAlignment);
    }
    stream.await_work();
    return true;
} catch (const CopyFailed& error) {
    report_repeated_copy(error.what());
    return false;
}

void GpuCopy::set_target(StateBuffer& buffer) {
    const std::lock_guard lock(mutex_);
    if (const SharedMapping* const mapping = buffer.mapping()) {
        memory_room_ = buffer.space().memory_room;
        target_file_ = buffer.fd();
        target_ = mapping->at(0);
    } else if (start_ != nullptr) {
        DeviceMemory memory;
        for (const auto& [from, position] : plan_) {
            memory.write_at(buffer, position - kCheckpointHeaderBytes, from);
        }
        free_memory();
    }
}

std::string GpuCopy::move_to_host() {
    const std::lock_guard lock(mutex_);
    if (start_ != nullptr) {
        try {
            copy_to_target(CudaScope(driver_, location_));
        } catch (const std::exception& error) {
            failure_ = error.what();
            gpu_copies().has_lost_one = true;
        }
        free_memory();
    }
    return failure_;
}

void GpuCopy::copy_to_target(const CudaScope& scope) const {
    if (target_ == nullptr) {
        throw CopyFailed("the program needed the GPU memory that held the snapshot's copy");
    }
    const std::uint64_t end = plan_.back().position + plan_.back().from.size();
    const std::uint64_t missing = std::min(bytes_without_pages(target_file_), bytes_in(plan_));
    if (missing > 0 && memory_room_ && missing > memory_room_()) {
        throw NoRoom("too little memory is free");
    }
    if (missing > 0 && !allocate_pages(target_file_, plan_.front().position, end)) {
        throw_with_errno("cannot allocate a file in memory");
    }
    std::vector<ByteCopy> copies;
    for (const auto& [from, position] : plan_) {
        copies.push_back({target_ + position, from});
    }
    read_from_device(scope, copies, copy_to_targets(copies), Urgency::kBackground);
}

// PyTorch registers the blocks of a pool with NCCL, which accepts only memory from the calls for virtual memory.
void* allocate_tripwire(std::size_t size, int device) noexcept {
    const CudaDriver* const driver = CudaDriver::find();
    const bool has_calls = driver != nullptr && driver->can_copy_within_gpu;
    char* const start = has_calls ? map_gpu_memory(*driver, device, round_up(size, kGpuPageBytes)) : nullptr;
    if (start == nullptr) {
        return nullptr;
    }
    const std::lock_guard lock(gpu_copies().mutex);
    gpu_copies().tripwires.insert(device);
    return start;
}

void free_tripwire(void* start, std::size_t size, int device) noexcept {
    const auto began = std::chrono::steady_clock::now();
    const std::lock_guard lock(gpu_copies().mutex);
    gpu_copies().tripwires.extract(device);
    std::ranges::for_each(gpu_copies().living, &GpuCopy::move_to_host);
    gpu_copies().nanoseconds_at_tripwires += (std::chrono::steady_clock::now() - began).count();
    unmap_gpu_memory(*CudaDriver::find(), static_cast<char*>(start), round_up(size, kGpuPageBytes));
}

bool has_tripwire(int device) {
    const std::lock_guard lock(gpu_copies().mutex);
    return gpu_copies().tripwires.contains(device);
}

std::chrono::nanoseconds take_time_at_tripwires() {
    return std::chrono::nanoseconds(gpu_copies().nanoseconds_at_tripwires.exchange(0));
}

}  // namespace ddl::state
