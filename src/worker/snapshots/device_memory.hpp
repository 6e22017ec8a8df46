// Copies between a state's bytes and the program's buffers, which may lie on a CUDA device.
//
// Uses the CUDA driver only if the program has loaded it, and never starts it. One object serves one call, in which
// it waits once for the work of each device that it meets. Throws CheckpointError if CUDA fails.
#pragma once

#include <chrono>
#include <cstddef>
#include <span>
#include <string_view>
#include <vector>

#include "worker/state/buffer.hpp"

namespace ddl::worker {

class DeviceMemory {
public:
    DeviceMemory();

    void append(StateBuffer& to, std::string_view from);
    void fill(std::span<char> to, std::string_view from);
    [[nodiscard]] std::chrono::nanoseconds time_waited() const {  // for the devices' earlier work
        return time_waited_;
    }

private:
    struct Driver;
    class Scope;

    const Driver* driver_;  // null: all memory is the host's
    std::vector<void*> idle_contexts_;
    std::chrono::nanoseconds time_waited_{};
};

}  // namespace ddl::worker
