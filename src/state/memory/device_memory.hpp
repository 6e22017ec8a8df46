// DeviceMemory copies between the program's buffers, which may be on a CUDA device, and the host memory of a snapshot.
//
// An object is short-lived, and belongs to one thread. It keeps a buffer's CUDA context current until it meets a buffer
// of another context or is destroyed. It collects the copies from one device, and performs them together through the
// pinned ring.
//
// A call that the driver refuses is repeated once. A copy is repeated as a blocking copy (the "plain way" of
// copy_way.hpp), except under Ways::kOnlyFast, where it is not repeated. If the last attempt fails, the method throws
// CopyFailed. Any other CheckpointError counts as a failure of the program.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "state/memory/buffer.hpp"
#include "state/memory/copy_way.hpp"
#include "state/memory/pinned_ring.hpp"

namespace ddl::state {

class DeviceMemory {
public:
    // Selects whether a failed asynchronous ("fast") copy may be repeated as a blocking ("plain") copy. A blocking copy
    // waits for the program's GPU work, and would break the capture of a CUDA graph. So a thread that runs concurrently
    // with the training must use kOnlyFast.
    enum class Ways { kFastOrPlain, kOnlyFast };

    explicit DeviceMemory(Ways ways = Ways::kFastOrPlain);

    // Makes the buffer's CUDA context current, without waiting for the device. Returns false for host memory.
    bool enter(std::string_view buffer);
    // Returns the context of the last buffer for which enter() or await_work() has returned true.
    [[nodiscard]] const CudaScope& scope() const {
        return *scope_;
    }
    // Returns whether the buffer is on a device. If so, it first waits for the work that is queued on that device. An
    // object waits only once for each device.
    bool await_work(std::string_view buffer);
    [[nodiscard]] std::chrono::nanoseconds time_waited() const {
        return time_waited_;
    }

    // These four methods are synchronous: they wait for the device's queued work, and return when the copy is complete.
    void append(StateBuffer& to, const std::vector<std::string_view>& buffers);
    void write_at(StateBuffer& to, std::uint64_t offset, std::string_view from);
    // Performs copies from host memory to the program's memory.
    void fill(std::span<const ByteCopy> copies);
    // Passes all bytes of the buffers to `reader`, which may get some of them twice.
    void read(std::span<const std::string_view> buffers, const SegmentReader& reader);

    // The add_copy() methods order a copy that does not wait for the program's GPU work. It is complete when
    // finish_copies() returns, and `from` must not change before. They throw instead of crashing if `from` has been
    // freed. It may be host memory only if can_copy_host_memory_safely() is true.
    void add_copy(char* to, std::string_view from);
    // Returns the time spent on page faults.
    std::chrono::nanoseconds add_copy(SharedMapping& to, std::uint64_t position, std::string_view from);
    void finish_copies();

private:
    [[nodiscard]] CudaDriver::Location locate(std::string_view buffer) const;
    void for_each_device(std::vector<ByteCopy> copies, std::string_view (*device_side)(const ByteCopy&),
                         const std::function<void(std::span<const ByteCopy>)>& transfer);
    void start_writing(StateBuffer& to, std::uint64_t offset, std::string_view from);
    void read_in_any_way(std::span<const ByteCopy> copies, const SegmentReader& reader);
    void fill_device(std::span<const ByteCopy> copies);

    // The driver is null if the program does not use CUDA. All buffers are then host memory.
    const CudaDriver* driver_;
    const Ways ways_;
    // Whether this object has fallen back to blocking copies, and no longer tries asynchronous ones.
    bool is_plain_;
    // The copies that were added since the last finish_copies(). They all read from the device of `scope_`.
    std::vector<ByteCopy> unfinished_;
    std::unique_ptr<CudaScope> scope_;
    std::vector<CudaDriver::Location> idle_;
    std::chrono::nanoseconds time_waited_{};
};

// Returns the process's only CopyWay. All trainings of a process share it, as they share the driver.
[[nodiscard]] CopyWay& copy_way();
void report_repeated_copy(std::string_view error);
void report_end_of_snapshot();

// Returns whether host memory can be copied with process_vm_writev(2), which fails instead of crashing if the memory
// has been unmapped. Some sandboxes forbid that call.
[[nodiscard]] bool can_copy_host_memory_safely();

}  // namespace ddl::state
