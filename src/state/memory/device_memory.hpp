// Copies between the program's buffers, which may lie on a CUDA device, and the host memory of a snapshot.
//
// One object serves one call on one thread. It makes the context of a buffer current until it meets another or ends,
// and copies from the device on a stream of its own. Its end waits for that stream. Throws CheckpointError.
#pragma once

#include <chrono>
#include <cstddef>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "state/memory/buffer.hpp"
#include "state/memory/cuda_driver.hpp"

namespace ddl::state {

class DeviceMemory {
public:
    DeviceMemory();
    ~DeviceMemory();

    // Returns whether the buffer lies on a device, and if so waits for that device's work, once for each device.
    bool await_work(std::string_view buffer);
    [[nodiscard]] std::chrono::nanoseconds time_waited() const {
        return time_waited_;
    }

    // These wait for the device's work, and return with the copy done.
    void append(StateBuffer& to, const std::vector<std::string_view>& buffers);
    void write_at(StateBuffer& to, std::uint64_t offset, std::string_view from);
    void fill(std::span<char> to, std::string_view from);

    // These wait for no work of the program, and throw where freed memory would crash it. `from` must not change
    // before finish_copies(). Host memory needs can_copy_host_memory_safely().
    void start_copy(char* to, std::string_view from);
    // Pins the target for a device. Returns the time that this and fresh pages have taken.
    std::chrono::nanoseconds start_copy(PinnableMapping& to, std::uint64_t position, std::string_view from);
    void finish_copies();

private:
    class Scope;

    bool enter(std::string_view buffer);  // false: it is host memory
    [[nodiscard]] std::shared_ptr<void> pin(std::span<char> pages);

    const CudaDriver* driver_;  // null: all memory is the host's
    std::unique_ptr<Scope> scope_;
    std::vector<CudaDriver::Location> idle_;
    std::chrono::nanoseconds time_waited_{};
};

// False where a sandbox forbids process_vm_writev(2).
[[nodiscard]] bool can_copy_host_memory_safely();

}  // namespace ddl::state
