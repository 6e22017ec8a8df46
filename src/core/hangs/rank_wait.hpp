// Decides what a rank waits for, and whether anything outside the job could end that wait.
//
// run::WorkerInspection takes a few snapshots of the rank's threads within a second, and passes them here. This file
// does no I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "wire/rank_status.hpp"

namespace ddl::core {

struct ThreadSnapshot {
    int id = 0;
    std::string name{};
    // What the thread waits for, judged by its system call. It is kUnknown if the thread is running.
    wire::WaitKind wait{};
    // The thread's Python stack. It is known for the main thread, and for other threads while they sleep.
    wire::Frames python{};
    // The thread's native stack, which is empty if it was not read.
    wire::Stack native{};
    // Names the end of a pipe or the shared memory through which another process can wake the thread. Usually empty.
    std::string shared_object{};
};

struct ProcessSnapshot {
    // All threads of the process, with the main thread first.
    std::vector<ThreadSnapshot> threads{};
    // The stacks of the Python threads, with the main thread first. The list is empty for a native program.
    std::vector<wire::Frames> python_threads{};
    // Whether the program itself catches SIGUSR1, SIGUSR2 or SIGALRM.
    bool has_own_handler = false;
};

// The processes of one rank at one moment, with the worker's main program first. Only the last snapshot in a series
// needs to include all of the rank's processes.
using RankSnapshot = std::vector<ProcessSnapshot>;

// The state of a rank's GPU. kUnread means that the rank has opened a GPU, but the driver does not report its activity.
enum class GpuState : std::uint8_t { kNone, kUnread, kIdle, kBusy };

struct RankDevices {
    GpuState gpu{};
    bool has_nccl = false;  // Whether the rank has an NCCL communicator. Loading the library is not enough.
};

struct RankWait {
    wire::WaitKind kind{};
    bool only_ranks_can_end = false;  // Whether only another rank could end the wait.
    bool has_moved = false;           // Whether the rank has completed a collective between two snapshots.
    // These four are as in wire::Activity.
    wire::Stack place{};
    std::vector<wire::Stack> threads{};
    std::optional<wire::OpenWait> open_wait{};
    int peers_hash = 0;
    // The ids of the threads that were seen waiting, and of those seen computing. CPU time counts as work for a
    // computing thread, but not for a waiting one. Nothing is known about a thread that is in neither set.
    std::set<int> waiting_threads{};
    std::set<int> computing_threads{};
};

// Decides what the rank waits for, from `snapshots` of its threads in chronological order.
[[nodiscard]] RankWait find_rank_wait(const std::vector<RankSnapshot>& snapshots, RankDevices devices);

// Whether a native stack could tell more about this thread than its snapshot does. `is_busy` says that the thread has
// used CPU time recently.
[[nodiscard]] bool needs_native_stack(const ProcessSnapshot& process, const ThreadSnapshot& thread, bool is_busy);

}  // namespace ddl::core
