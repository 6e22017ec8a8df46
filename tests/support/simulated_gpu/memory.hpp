// Device memory and pinned host memory. Both are ordinary pages, which cost nothing until they are written.
// Memory of the driver's virtual memory calls is a memfd, so NCCL passes its descriptors between ranks as usual.
// Every function may be called from any thread.
#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <vector>

namespace simulated_gpu {

constexpr size_t kGranularityBytes = size_t{2} << 20;  // of the virtual memory calls

// Owns the descriptor of memory that other processes can map. It counts references as the driver's handles do.
class SharedMemory {
public:
    SharedMemory(int descriptor, int device) : descriptor_(descriptor), device_(device) {
    }

    void retain() {
        ++references_;
    }
    // The last call deletes the object.
    void release();

    [[nodiscard]] int descriptor() const {
        return descriptor_;
    }
    [[nodiscard]] int device() const {
        return device_;
    }

private:
    int descriptor_;
    int device_;
    std::atomic<int> references_{1};
};

enum class MemoryKind { kDevice, kPinned, kRegistered };

struct Allocation {
    char* base = nullptr;
    size_t size = 0;
    MemoryKind kind = MemoryKind::kDevice;
    int device = 0;
    SharedMemory* shared = nullptr;
    std::shared_ptr<void> pages{};  // keeps them mapped; null for shared and registered memory
    bool is_from_pool = false;
    bool is_accessible = true;  // shared memory is not, until allow_access()
    std::span<char> range{};    // what one copy may cover: the allocation, or the reservation of shared memory
    unsigned long long id = 0;
    std::weak_ptr<void> use{};  // lives as long as a copy uses the memory

    // Memory of a pool or of the virtual memory calls belongs to no context.
    [[nodiscard]] bool has_context() const {
        return shared == nullptr && !is_from_pool;
    }
};

// Returns null for lack of memory. Device memory is aligned to 256 bytes, and begins with garbage.
void* allocate(size_t size, MemoryKind kind, bool is_from_pool = false);
void release(void* base);
void release_memory_of_context(int device);

// Faults the pages in, as pinning does. False: some are unmapped, lack the access, or lie behind the end of their file.
bool populate(void* address, size_t size, bool is_for_writing);
// Pins the program's own memory. False: some of it is pinned already.
bool register_memory(void* base, size_t size);
// False: no registered range begins there. If a copy still uses the range, the contexts end with an illegal address.
bool unregister_memory(const void* base);

// Addresses without memory, into which shared memory can be mapped. False means that the driver refuses the arguments.
void* reserve_addresses(size_t size);
bool free_reservation(void* address, size_t size);
bool map_shared(void* address, size_t size, SharedMemory* memory);
bool allow_access(void* address, size_t size);
// Waits for the copies that use the memory.
bool unmap_shared(void* address, size_t size);

// The pages that a copy uses. It is empty for pageable memory.
using MemoryUse = std::vector<std::shared_ptr<void>>;
// Returns nothing if CUDA refuses the bytes as one side of a copy.
std::optional<MemoryUse> use_memory(const void* address, size_t size);

bool is_device_memory(const void* address);
// The allocation that contains the address.
std::optional<Allocation> allocation_at(const void* address);

// Copies `size` bytes unless they are outside every allocation, for memory that NCCL may have freed meanwhile.
bool read_if_allocated(const void* address, void* copy, size_t size);

// As memset, unless the bytes are outside every allocation, for memory that the program may have freed meanwhile.
void fill_if_allocated(void* address, int value, size_t size);

// As memset, but zeroing a large allocation does not touch its pages.
void fill(void* address, int value, size_t size);

}  // namespace simulated_gpu
