// Distinguishes a process that only waits for a dead peer from one that may be saving a checkpoint.
//
// run::SaveWatch uses this before a restart. A save may sleep, compute or wait for a child, so a lack of activity
// proves nothing. Only a Python stack can show that a process waits for a peer, and any other process may be saving.
// This code does no I/O.
#pragma once

#include <cstdint>
#include <vector>

#include "base/time.hpp"
#include "wire/stack.hpp"

namespace ddl::core {

struct ProcessSample {
    std::vector<wire::Frames> threads{};  // the Python stacks, with the main thread first; empty if unknown
    std::int64_t written_bytes = 0;       // the total since the process started, as is cpu_time
    std::int64_t resident_bytes = 0;
    Duration cpu_time{};
    bool is_running = false;    // whether the main thread is on a CPU, or waits for one
    bool is_suspended = false;  // whether a signal or a debugger has stopped the process
    bool is_wrapper = false;    // whether the process is a shell that has a child
    bool has_nccl = false;      // whether the process has an NCCL communicator, not merely the library
    // True if the process was not sent SIGTERM, because it may be kept for the next round and SIGTERM would kill it.
    bool was_spared = false;
};

enum class Activity : std::uint8_t {
    kMaySave,
    kWaits,  // the process only waits, so more time is of no use to it
    kHelps   // the process only serves another process of its worker, as a shell or a data loader does
};

class SaveSigns {
public:
    // Takes the next sample of the process, and returns what the process is doing. Call it about every half second.
    [[nodiscard]] Activity next(const ProcessSample& sample, Instant now);

private:
    ProcessSample first_;  // the first sample since which the process has shown no progress
    Instant since_{};
    bool has_sample_ = false;
};

}  // namespace ddl::core
