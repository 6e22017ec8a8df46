#include "memory.hpp"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <map>
#include <mutex>
#include <thread>

#include "addresses.hpp"
#include "contexts.hpp"
#include "faults.hpp"

namespace simulated_gpu {
namespace {

constexpr size_t kAlignmentBytes = 256;                // the least that CUDA promises
constexpr size_t kMaxGarbageBytes = size_t{64} << 10;  // the rest of a large allocation stays untouched, and so free
constexpr int kFreshByte = 0xa7;

struct Reservation {
    std::shared_ptr<void> addresses;
    size_t size = 0;
};

struct Allocations {
    std::mutex mutex;
    std::map<const void*, Allocation> by_base;
    std::map<const void*, Reservation> reservations;
    unsigned long long last_id = 0;

    const Allocation* containing(const void* address) {
        auto found = by_base.upper_bound(address);
        if (found == by_base.begin()) {
            return nullptr;
        }
        const Allocation& before = (--found)->second;
        return address < before.base + before.size ? &before : nullptr;
    }

    const Allocation* first_overlapping(const void* address, size_t size) {
        if (const Allocation* found = containing(address)) {
            return found;
        }
        const auto next = by_base.upper_bound(address);
        return next != by_base.end() && next->first < static_cast<const char*>(address) + size ? &next->second
                                                                                               : nullptr;
    }

    void add(Allocation allocation) {
        allocation.id = ++last_id;
        if (allocation.shared == nullptr) {
            allocation.range = {allocation.base, allocation.size};
        }
        by_base[allocation.base] = allocation;
    }

    // The mappings of shared memory that cover exactly these addresses, or none.
    std::vector<Allocation*> mappings_of(char* address, size_t size) {
        std::vector<Allocation*> mappings;
        char* next = address;
        while (next < address + size && by_base.contains(next) && by_base[next].shared != nullptr) {
            mappings.push_back(&by_base[next]);
            next += mappings.back()->size;
        }
        return next == address + size ? mappings : std::vector<Allocation*>();
    }
};

Allocations& allocations() {
    static auto* all = new Allocations;  // NCCL's threads outlive static objects
    return *all;
}

std::shared_ptr<void> allocate_host_pages(size_t size) {
    void* base = mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    return base != MAP_FAILED ? std::shared_ptr<void>(base, [size](void* first) { munmap(first, size); }) : nullptr;
}

std::shared_ptr<void> allocate_device_pages(size_t size) {
    auto addresses = take_addresses(size, kAlignmentBytes);
    if (!addresses || !add_pages(addresses.get(), size)) {
        return nullptr;
    }
    std::memset(bytes_at(addresses.get()), kFreshByte, std::min(size, kMaxGarbageBytes));
    return addresses;
}

std::optional<Allocation> forget(const void* base) {
    const std::lock_guard lock(allocations().mutex);
    auto entry = allocations().by_base.extract(base);
    return entry ? std::optional(entry.mapped()) : std::nullopt;
}

}  // namespace

void SharedMemory::release() {
    if (--references_ == 0) {
        close(descriptor_);
        delete this;
    }
}

void* allocate(size_t size, MemoryKind kind, bool is_from_pool) {
    need_context();
    size = std::max<size_t>(size, 1);
    const auto pages = kind == MemoryKind::kDevice ? allocate_device_pages(size) : allocate_host_pages(size);
    if (pages) {
        const std::lock_guard lock(allocations().mutex);
        allocations().add(
            {static_cast<char*>(pages.get()), size, kind, current_device(), nullptr, pages, is_from_pool});
    }
    return pages.get();
}

void release(void* base) {
    forget(base);
}

void release_memory_of_context(int device) {
    const std::lock_guard lock(allocations().mutex);
    std::erase_if(allocations().by_base,
                  [device](const auto& entry) { return entry.second.device == device && entry.second.has_context(); });
}

bool populate(void* address, size_t size, bool is_for_writing) {
    constexpr int kPopulateRead = 22;  // glibc has these two only since 2.35, and Linux since 5.14
    constexpr int kPopulateWrite = 23;
    static const bool is_known = madvise(nullptr, 0, kPopulateRead) == 0;
    const int advice = is_for_writing ? kPopulateWrite : kPopulateRead;
    const size_t offset = reinterpret_cast<uintptr_t>(address) % kPageBytes;
    return madvise(static_cast<char*>(address) - offset, size + offset, is_known ? advice : MADV_NORMAL) == 0;
}

bool register_memory(void* base, size_t size) {
    need_context();
    const std::lock_guard lock(allocations().mutex);
    if (allocations().first_overlapping(base, size) != nullptr) {
        return false;
    }
    allocations().add({static_cast<char*>(base), size, MemoryKind::kRegistered, current_device()});
    return true;
}

bool unregister_memory(const void* base) {
    const std::lock_guard lock(allocations().mutex);
    const auto found = allocations().by_base.find(base);
    if (found == allocations().by_base.end() || found->second.kind != MemoryKind::kRegistered) {
        return false;
    }
    if (!found->second.use.expired()) {
        end_contexts(cudaErrorIllegalAddress);
    }
    allocations().by_base.erase(found);
    return true;
}

void* reserve_addresses(size_t size) {
    const auto addresses = size > 0 && size % kPageBytes == 0 ? take_addresses(size, kGranularityBytes) : nullptr;
    if (addresses) {
        const std::lock_guard lock(allocations().mutex);
        allocations().reservations[addresses.get()] = {addresses, size};
    }
    return addresses.get();
}

bool free_reservation(void* address, size_t size) {
    const std::lock_guard lock(allocations().mutex);
    return allocations().first_overlapping(address, size) == nullptr && allocations().reservations.erase(address) == 1;
}

bool map_shared(void* address, size_t size, SharedMemory* memory) {
    const std::lock_guard lock(allocations().mutex);
    auto reservation = allocations().reservations.upper_bound(address);
    if (reservation == allocations().reservations.begin() ||
        allocations().first_overlapping(address, size) != nullptr) {
        return false;
    }
    --reservation;
    Allocation mapping{static_cast<char*>(address), size, MemoryKind::kDevice, memory->device(), memory};
    mapping.range = {static_cast<char*>(reservation->second.addresses.get()), reservation->second.size};
    mapping.is_accessible = false;
    if ((reinterpret_cast<uintptr_t>(address) | size) % kGranularityBytes != 0 ||
        mapping.base + size > std::to_address(mapping.range.end()) || !add_pages(address, size, memory->descriptor())) {
        return false;
    }
    memory->retain();
    allocations().add(mapping);
    return true;
}

bool allow_access(void* address, size_t size) {
    const std::lock_guard lock(allocations().mutex);
    const auto mappings = allocations().mappings_of(static_cast<char*>(address), size);
    for (Allocation* mapping : mappings) {
        mapping->is_accessible = true;
    }
    return !mappings.empty();
}

bool unmap_shared(void* address, size_t size) {
    std::vector<Allocation> unmapped;
    {
        const std::lock_guard lock(allocations().mutex);
        for (const Allocation* mapping : allocations().mappings_of(static_cast<char*>(address), size)) {
            unmapped.push_back(allocations().by_base.extract(mapping->base).mapped());
        }
    }
    for (const Allocation& mapping : unmapped) {
        while (!mapping.use.expired() && context_error() == cudaSuccess) {
            std::this_thread::sleep_for(std::chrono::milliseconds(1));
        }
        remove_pages(mapping.base, mapping.size);
        mapping.shared->release();
    }
    return !unmapped.empty();
}

std::optional<MemoryUse> use_memory(const void* address, size_t size) {
    const std::lock_guard lock(allocations().mutex);
    const Allocation* const first = allocations().first_overlapping(address, size);
    if (first == nullptr) {
        return is_device_address(address) ? std::nullopt : std::optional(MemoryUse());
    }
    MemoryUse use;
    for (const auto* next = static_cast<const char*>(address); next < static_cast<const char*>(address) + size;) {
        const Allocation* const one = allocations().containing(next);
        if (one == nullptr || one->range.data() != first->range.data() || !one->is_accessible) {
            return std::nullopt;
        }
        std::shared_ptr<void> shared_use = one->use.lock();
        use.push_back(shared_use ? std::move(shared_use) : std::make_shared<std::shared_ptr<void>>(one->pages));
        allocations().by_base[one->base].use = use.back();
        next = one->base + one->size;
    }
    return use;
}

bool is_device_memory(const void* address) {
    const auto allocation = allocation_at(address);
    return allocation && allocation->kind == MemoryKind::kDevice;
}

std::optional<Allocation> allocation_at(const void* address) {
    const std::lock_guard lock(allocations().mutex);
    const Allocation* found = allocations().containing(address);
    return found != nullptr ? std::optional(*found) : std::nullopt;
}

bool read_if_allocated(const void* address, void* copy, size_t size) {
    const std::lock_guard lock(allocations().mutex);
    const Allocation* found = allocations().containing(address);
    if (found == nullptr || static_cast<const char*>(address) + size > found->base + found->size) {
        return false;
    }
    std::memcpy(copy, bytes_at(address), size);
    return true;
}

void fill_if_allocated(void* address, int value, size_t size) {
    const std::lock_guard lock(allocations().mutex);
    const Allocation* found = allocations().containing(address);
    if (found != nullptr && static_cast<char*>(address) + size <= found->base + found->size) {
        std::memset(bytes_at(address), value, size);
    }
}

void fill(void* address, int value, size_t size) {
    const auto allocation = allocation_at(address);
    char* const bytes = bytes_at(address);
    const size_t head = std::min(size, -reinterpret_cast<uintptr_t>(bytes) % kPageBytes);
    size_t dropped = 0;
    if (value == 0 && allocation && allocation->kind != MemoryKind::kRegistered) {
        const size_t whole_pages = (size - head) / kPageBytes * kPageBytes;
        const int advice = allocation->shared != nullptr ? MADV_REMOVE : MADV_DONTNEED;
        dropped = madvise(bytes + head, whole_pages, advice) == 0 ? whole_pages : 0;
    }
    std::memset(bytes, value, head);
    std::memset(bytes + head + dropped, value, size - head - dropped);
}

}  // namespace simulated_gpu
