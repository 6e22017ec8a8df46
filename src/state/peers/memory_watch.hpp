// A thread that asks the agent whether the program needs the memory that saved states take.
//
// It asks once a second while much is free, and up to a hundred times near a limit (core/snapshots/memory_policy.hpp).
// Its questions also show the agent the program's peak. Owned by PartEviction and by KeptState.
#pragma once

#include <functional>
#include <future>
#include <thread>

#include "state/peers/agent_parts.hpp"

namespace ddl::state {

class MemoryWatch {
public:
    enum class Outcome : std::uint8_t {
        kFreedMemory,  // the agent is asked again at once
        kHoldsMemory,
        kHoldsNothing,  // the agent is asked less often
    };
    // Called in the thread after each answer. It must not wait for a disk.
    using React = std::function<Outcome(wire::MemoryPressure)>;

    MemoryWatch(AgentParts agent, React react);
    MemoryWatch(const MemoryWatch&) = delete;
    MemoryWatch& operator=(const MemoryWatch&) = delete;
    ~MemoryWatch();

private:
    [[nodiscard]] std::chrono::milliseconds poll() const;  // returns the pause that follows

    const AgentParts agent_;
    const React react_;
    std::promise<void> stop_;
    std::thread thread_;
};

}  // namespace ddl::state
