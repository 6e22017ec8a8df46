#include "state/memory/pinned_ring.hpp"

#include <sys/mman.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <mutex>
#include <string>
#include <thread>
#include <utility>

#include "base/concat.hpp"
#include "state/io/threads.hpp"
#include "state/memory/pages.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {
namespace {

constexpr std::size_t kSegmentAlignment = 32;
constexpr std::size_t kAwaitedThreads = 8;
constexpr std::size_t kBackgroundThreads = 4;
constexpr std::chrono::microseconds kLookAtAwaitedTransfers(200);

struct SlotPool {
    std::mutex mutex;
    // Each entry is the start of two adjacent slots that no thread uses.
    std::vector<char*> free_pairs;
    std::atomic<bool> has_unpinned_slots = false;
    std::atomic<int> awaited_transfers = 0;
};

// The pool is never destroyed, because the destructor of a static object may still end a snapshot.
SlotPool& slot_pool() {
    static auto* const pool = new SlotPool;
    return *pool;
}

// The memory is ours and not the driver's, so it stays usable if the program destroys the context that has pinned it.
char* make_slot_pair(const CudaDriver& driver) {
    char* const start = map_pages(-1, 0, 2 * kSlotBytes, MAP_PRIVATE | MAP_ANONYMOUS);
    if (start == nullptr) {
        throw CopyFailed("there is no host memory for a copy between GPU and host");
    }
    ::madvise(start, 2 * kSlotBytes, MADV_HUGEPAGE);
    ::madvise(start, 2 * kSlotBytes, MADV_DONTFORK);
    const int error = driver.pin(start, 2 * kSlotBytes, CudaDriver::kPinForAllContexts);
    if (error != 0 && !slot_pool().has_unpinned_slots.exchange(true)) {
        worker::tell_user(LogLevel::kWarning,
                          concat({"snapshots: copies from the GPU are slower, because host memory cannot be pinned: ",
                                  "cuMemHostRegister failed with CUDA error ", std::to_string(error)}));
    }
    return start;
}

struct ReturnSlotPair {
    void operator()(char* start) const {
        const std::lock_guard lock(slot_pool().mutex);
        slot_pool().free_pairs.push_back(start);
    }
};

char* take_slot_pair(const CudaDriver& driver) {
    std::unique_lock lock(slot_pool().mutex);
    std::vector<char*>& free_pairs = slot_pool().free_pairs;
    if (free_pairs.empty()) {
        lock.unlock();
        return make_slot_pair(driver);
    }
    char* const start = free_pairs.back();
    free_pairs.pop_back();
    return start;
}

// Holds one thread's two slots, each with a stream of its own, so that the thread can wait for either.
class SlotPair {
public:
    explicit SlotPair(const CudaScope& of_caller)
        : scope_(of_caller.driver(), of_caller.for_other_thread()),
          start_(take_slot_pair(of_caller.driver())),
          streams_{CudaStream(scope_), CudaStream(scope_)} {
    }

    void switch_slot() {
        current_ = 1 - current_;
    }
    [[nodiscard]] char* at(const SlotSegment& segment) const {
        return start_.get() + (current_ * kSlotBytes) + segment.offset_in_slot;
    }
    [[nodiscard]] CudaStream& stream() {
        return streams_.at(current_);
    }

private:
    CudaScope scope_;
    // The slots are returned after the streams' destructors have waited for all copies.
    std::unique_ptr<char, ReturnSlotPair> start_;
    std::array<CudaStream, 2> streams_;
    std::size_t current_ = 0;
};

// The GPU's copy engine alternates between streams. So each of many small copies would wait for a large one of a
// background transfer, unless that transfer pauses.
class AwaitedTransfer {
public:
    AwaitedTransfer() {
        ++slot_pool().awaited_transfers;
    }
    AwaitedTransfer(const AwaitedTransfer&) = delete;
    AwaitedTransfer& operator=(const AwaitedTransfer&) = delete;
    ~AwaitedTransfer() {
        --slot_pool().awaited_transfers;
    }

    static void give_way() {
        while (slot_pool().awaited_transfers > 0) {
            std::this_thread::sleep_for(kLookAtAwaitedTransfers);
        }
    }
};

}  // namespace

std::vector<SlotLoad> pack_into_slots(std::span<const ByteCopy> copies) {
    std::vector<SlotLoad> loads;
    std::size_t used = kSlotBytes;
    for (std::size_t buffer = 0; buffer < copies.size(); ++buffer) {
        for (std::size_t offset = 0; offset < copies[buffer].from.size();) {
            if (used == kSlotBytes) {
                loads.emplace_back();
                used = 0;
            }
            const std::size_t size = std::min(copies[buffer].from.size() - offset, kSlotBytes - used);
            loads.back().push_back({.buffer = buffer, .offset = offset, .size = size, .offset_in_slot = used});
            offset += size;
            used += round_up(size, kSegmentAlignment);
        }
    }
    return loads;
}

SegmentReader copy_to_targets(std::span<const ByteCopy> copies) {
    return [copies](std::size_t buffer, std::size_t offset, std::string_view bytes) {
        copy_past_cache(copies[buffer].to + offset, bytes);
    };
}

void read_from_device(const CudaScope& scope, std::span<const ByteCopy> copies, const SegmentReader& reader,
                      Urgency urgency) {
    const bool is_awaited = urgency == Urgency::kAwaited;
    const auto awaited = is_awaited ? std::make_unique<AwaitedTransfer>() : nullptr;
    const std::vector<SlotLoad> loads = pack_into_slots(copies);
    const auto start_next = [&scope, copies, is_awaited, &loads](SlotPair& slots, const NextTask& next) {
        if (!is_awaited) {
            AwaitedTransfer::give_way();
        }
        const auto task = next();
        const std::span<const SlotSegment> load = task ? loads[*task] : std::span<const SlotSegment>();
        for (const SlotSegment& segment : load) {
            const char* const from = copies[segment.buffer].from.data() + segment.offset;
            check_driver(scope.driver().to_host(slots.at(segment), from, segment.size, slots.stream().get()),
                         "cuMemcpyDtoHAsync");
        }
        slots.switch_slot();
        return load;
    };
    const auto read_loads = [&scope, &reader, &start_next](const NextTask& next) {
        SlotPair slots(scope);
        for (auto arriving = start_next(slots, next); !arriving.empty();) {
            const auto arrived = std::exchange(arriving, start_next(slots, next));
            slots.stream().await_work();
            for (const SlotSegment& segment : arrived) {
                reader(segment.buffer, segment.offset, {slots.at(segment), segment.size});
            }
        }
    };
    share_tasks(loads.size(), is_awaited ? kAwaitedThreads : kBackgroundThreads, read_loads);
}

void write_to_device(const CudaScope& scope, std::span<const ByteCopy> copies) {
    const std::vector<SlotLoad> loads = pack_into_slots(copies);
    share_tasks(loads.size(), kAwaitedThreads, [&scope, copies, &loads](const NextTask& next) {
        SlotPair slots(scope);
        while (const auto task = next()) {
            for (const SlotSegment& segment : loads[*task]) {
                const auto& [to, from] = copies[segment.buffer];
                copy_past_cache(slots.at(segment), from.substr(segment.offset, segment.size));
                check_driver(scope.driver().to_device(to + segment.offset, slots.at(segment), segment.size,
                                                      slots.stream().get()),
                             "cuMemcpyHtoDAsync");
            }
            slots.switch_slot();
            slots.stream().await_work();
        }
        slots.switch_slot();
        slots.stream().await_work();
    });
}

bool has_unpinned_slots() {
    return slot_pool().has_unpinned_slots;
}

}  // namespace ddl::state
