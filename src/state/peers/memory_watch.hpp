// MemoryWatch runs a thread that keeps asking the agent whether the program needs the memory that saved states occupy.
//
// The thread asks once a second while much memory is free, and up to a hundred times a second near a limit
// (core/snapshots/memory_policy.hpp). The agent samples the program's memory at each request, and so learns its peak
// usage. PartEviction owns the MemoryWatch.
#pragma once

#include <functional>
#include <future>
#include <thread>

#include "state/peers/agent_parts.hpp"

namespace ddl::state {

class MemoryWatch {
public:
    enum class Outcome : std::uint8_t {
        // The callback has freed memory, so the thread asks the agent again at once.
        kFreedMemory,
        kHoldsMemory,
        // The owner has no memory that it could free, so the thread asks the agent less often.
        kHoldsNothing,
    };
    // The thread calls this function with each answer of the agent. The function must not wait for a disk.
    using React = std::function<Outcome(wire::MemoryPressure)>;

    MemoryWatch(AgentParts agent, React react);
    MemoryWatch(const MemoryWatch&) = delete;
    MemoryWatch& operator=(const MemoryWatch&) = delete;
    ~MemoryWatch();

private:
    // Asks the agent once, and calls `react_`. Returns how long to wait before the next request.
    [[nodiscard]] std::chrono::milliseconds poll() const;

    const AgentParts agent_;
    const React react_;
    std::promise<void> stop_;
    std::thread thread_;
};

}  // namespace ddl::state
