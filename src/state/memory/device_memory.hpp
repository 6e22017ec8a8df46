// DeviceMemory copies between the program's buffers, which may be on a CUDA device, and the host memory of a snapshot.
//
// An object is short-lived, and belongs to one thread. It keeps a buffer's CUDA context current until it meets a buffer
// of another context or is destroyed. It copies from the device on its own stream, for which the destructor waits. It
// never merges two buffers into one copy, because CUDA refuses a copy that spans two allocations.
//
// A call that the driver refuses is repeated once. A copy to the host is repeated as a blocking copy (the "plain way"
// of copy_way.hpp), except under Ways::kOnlyFast, where it is not repeated. If the last attempt fails, the method
// throws CopyFailed. Any other CheckpointError counts as a failure of the program.
#pragma once

#include <chrono>
#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "state/memory/buffer.hpp"
#include "state/memory/copy_way.hpp"
#include "state/memory/cuda_driver.hpp"

namespace ddl::state {

class DeviceMemory {
public:
    // Selects whether a failed asynchronous ("fast") copy may be repeated as a blocking ("plain") copy. A blocking copy
    // waits for the program's GPU work, and would break the capture of a CUDA graph. So a thread that runs concurrently
    // with the training must use kOnlyFast.
    enum class Ways { kFastOrPlain, kOnlyFast };

    explicit DeviceMemory(Ways ways = Ways::kFastOrPlain);
    ~DeviceMemory();

    // Makes the buffer's CUDA context current, without waiting for the device. Returns false for host memory.
    bool enter(std::string_view buffer);
    // Returns whether the buffer is on a device. If so, it first waits for the work that is queued on that device. An
    // object waits only once for each device.
    bool await_work(std::string_view buffer);
    [[nodiscard]] std::chrono::nanoseconds time_waited() const {
        return time_waited_;
    }

    // These three methods are synchronous: they wait for the device's queued work, and return when the copy is
    // complete.
    void append(StateBuffer& to, const std::vector<std::string_view>& buffers);
    void write_at(StateBuffer& to, std::uint64_t offset, std::string_view from);
    void fill(std::span<char> to, std::string_view from);

    // The start_copy() methods begin a copy without waiting for the program's GPU work. They throw instead of crashing
    // if `from` has been freed. `from` must not change before finish_copies() returns. It may be host memory only if
    // can_copy_host_memory_safely() is true.
    void start_copy(char* to, std::string_view from);
    // This overload also pins the target if `from` is on a device. Returns the time spent on pinning and on page
    // faults.
    std::chrono::nanoseconds start_copy(PinnableMapping& to, std::uint64_t position, std::string_view from);
    void finish_copies();

private:
    class Scope;
    struct StartedCopy {
        char* to;
        std::string_view from;
    };

    void on_fast_way_failed(const CopyFailed& error);
    [[nodiscard]] std::shared_ptr<void> pin(std::span<char> pages);

    // The driver is null if the program does not use CUDA. All buffers are then host memory.
    const CudaDriver* driver_;
    const Ways ways_;
    // Whether this object has fallen back to blocking copies, and no longer tries asynchronous ones.
    bool is_plain_;
    // The error of a failed asynchronous copy. It is kept until finish_copies() has repeated the copies.
    std::string failure_;
    // The copies that were started since the last finish_copies(). They all read from the device of `scope_`.
    std::vector<StartedCopy> unfinished_;
    std::unique_ptr<Scope> scope_;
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
