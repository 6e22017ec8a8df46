// Declares the functions of the CUDA driver that snapshots use, and the constants that they need from cuda.h.
//
// DeviceMemory calls them. The driver is used only if the program has already loaded it. This code never loads or
// initializes the driver.
#pragma once

#include <cstddef>
#include <cstdint>

#include "ddlaunch/state.hpp"

namespace ddl::state {

// Thrown when the driver refuses a call while the program's CUDA context still works. This error never ends a training.
struct CopyFailed : ddlaunch::CheckpointError {
    using CheckpointError::CheckpointError;
};

struct CudaDriver {
    // A stream with this flag does not synchronise with the default stream.
    static constexpr unsigned kNonBlockingStream = 1;
    static constexpr unsigned kPinForAllContexts = 1;
    static constexpr int kRelaxedCaptureMode = 2;

    struct Location {
        bool is_device = false;
        // The context is null for memory from a CUDA memory pool or from the virtual memory API.
        void* context = nullptr;
        int ordinal = 0;

        friend bool operator==(const Location&, const Location&) = default;
    };

    // Returns the driver's functions, or null if the program has not loaded a usable driver. All memory is then treated
    // as host memory.
    [[nodiscard]] static const CudaDriver* find();
    // Returns whether `address` is device memory, and of which context and device. Throws CheckpointError.
    [[nodiscard]] Location locate(const char* address) const;

    int (*get_attributes)(unsigned count, const int* attributes, void** values, std::uintptr_t address) = nullptr;
    int (*get_device)(int* device, int ordinal) = nullptr;
    int (*get_current_context)(void** context) = nullptr;
    int (*get_current_device)(int* device) = nullptr;
    int (*retain_primary_context)(void** context, int device) = nullptr;
    int (*release_primary_context)(int device) = nullptr;
    int (*push_context)(void* context) = nullptr;
    int (*pop_context)(void** context) = nullptr;
    int (*synchronize_context)() = nullptr;
    int (*exchange_capture_mode)(int* mode) = nullptr;
    int (*create_stream)(void** stream, unsigned flags) = nullptr;
    int (*destroy_stream)(void* stream) = nullptr;
    int (*synchronize_stream)(void* stream) = nullptr;
    int (*pin)(void* start, std::size_t size, unsigned flags) = nullptr;
    int (*unpin)(void* start) = nullptr;
    int (*to_host)(void* to, std::uintptr_t from, std::size_t size, void* stream) = nullptr;
    // This function is optional, and stays null if the driver lacks it.
    int (*to_host_blocking)(void* to, std::uintptr_t from, std::size_t size) = nullptr;
    // This function is optional too.
    int (*get_name)(char* name, int size, int device) = nullptr;
    int (*to_device)(std::uintptr_t to, const void* from, std::size_t size) = nullptr;
};

// Throws CopyFailed if `result` is an error, or a CheckpointError if that error has broken the context.
void check_driver(int result, const char* call);

}  // namespace ddl::state
