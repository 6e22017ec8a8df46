// A CudaScope keeps a CUDA context current in its thread, and a CudaStream is a stream of our own in that context.
//
// Both are short-lived, and belong to one thread. Their methods throw as check_driver() does.
#pragma once

#include <optional>

#include "state/memory/cuda_driver.hpp"

namespace ddl::state {

// The scope also switches the thread to the relaxed capture mode, which allows our driver calls while another thread
// captures a CUDA graph.
class CudaScope {
public:
    CudaScope(const CudaDriver& driver, const CudaDriver::Location& location);
    CudaScope(const CudaScope&) = delete;
    CudaScope& operator=(const CudaScope&) = delete;
    ~CudaScope();

    [[nodiscard]] const CudaDriver& driver() const {
        return driver_;
    }
    // Returns the location that the constructor was given.
    [[nodiscard]] const CudaDriver::Location& location() const {
        return location_;
    }
    // Returns a location with which another thread enters the same context.
    [[nodiscard]] CudaDriver::Location for_other_thread() const {
        return {.is_device = true, .context = context_, .ordinal = location_.ordinal};
    }
    // Waits for all work that is queued in the context.
    void await_work() const;

private:
    [[nodiscard]] void* context_of_device();

    const CudaDriver& driver_;
    const CudaDriver::Location location_;
    std::optional<int> retained_device_;
    void* const context_;
    // The constructor swaps this value with the thread's capture mode, and the destructor swaps it back.
    int capture_mode_ = CudaDriver::kRelaxedCaptureMode;
};

// The stream does not synchronise with the program's streams. The destructor waits for its work, and ignores errors.
class CudaStream {
public:
    explicit CudaStream(const CudaScope& scope) : driver_(scope.driver()) {
    }
    CudaStream(const CudaStream&) = delete;
    CudaStream& operator=(const CudaStream&) = delete;
    ~CudaStream();

    // Returns the driver's handle. The first call creates the stream.
    [[nodiscard]] void* get();
    void await_work() const;

private:
    const CudaDriver& driver_;
    void* stream_ = nullptr;
};

}  // namespace ddl::state
