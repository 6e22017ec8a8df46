// Decides what a rank waits for, and whether anything outside the job could end that wait.
//
// run::WorkerInspection takes a few snapshots of the rank's threads within a second, and passes them here. This file
// does no I/O.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "wire/rank_status.hpp"

namespace ddl::core {

struct ThreadSnapshot {
    int id = 0;
    std::string name{};
    wire::WaitKind wait{};  // by its system call; kUnknown if it runs
    wire::Frames python{};  // known for the main thread, and for other threads while they sleep
    wire::Stack native{};   // empty if it was not read
};

struct ProcessSnapshot {
    std::vector<ThreadSnapshot> threads{};       // The main thread comes first.
    std::vector<wire::Frames> python_threads{};  // Likewise. It is empty for a native program.
};

// The worker's program comes first. Only a rank's last snapshot needs to have all of its processes.
using RankSnapshot = std::vector<ProcessSnapshot>;

// kUnread: the rank has opened a GPU, but the driver does not tell what that GPU does.
enum class GpuState : std::uint8_t { kNone, kUnread, kIdle, kBusy };

struct RankDevices {
    GpuState gpu{};
    bool has_nccl = false;  // a communicator, not only the library
};

struct RankWait {
    wire::WaitKind kind{};
    bool only_ranks_can_end = false;  // Only another rank could end the wait.
    bool has_moved = false;           // The rank has come through a collective between two snapshots.
    wire::Frames place{};
    // The CPU time of a waiting thread is no work, and that of a computing thread is. Other threads were not seen.
    std::set<int> waiting_threads{};
    std::set<int> computing_threads{};
};

// `snapshots` has the oldest first.
[[nodiscard]] RankWait find_rank_wait(const std::vector<RankSnapshot>& snapshots, RankDevices devices);

// Whether a native stack could tell more about this thread than its snapshot does. `is_busy`: it has used a CPU lately.
[[nodiscard]] bool needs_native_stack(const ProcessSnapshot& process, const ThreadSnapshot& thread, bool is_busy);

}  // namespace ddl::core
