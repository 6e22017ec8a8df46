// Gives access to the process's only ResultChecks object, which rounds, communicators and checkpoints share.
//
// Any thread may call these functions. They take one mutex, and no other while they hold it.
#pragma once

#include <cstdint>
#include <mutex>

#include "worker/nccl/result_checks.hpp"
#include "worker/process_wide.hpp"

namespace ddl::worker {

// Locks the process's ResultChecks for as long as it exists. Use it as a temporary: ResultWatch()->on_abort().
class DDL_PROCESS_WIDE ResultWatch {
public:
    ResultWatch();
    ResultChecks* operator->() const;

    // Resets the checks for a new round, and marks the calling thread as a training thread.
    static void begin_round(std::uint64_t generation);

    // Marks the calling thread as a training thread. Only checks by training threads count: the thread that runs
    // run_elastic's function, and the threads that have used a communicator. If a data loader's thread polls the round,
    // that says nothing about the results of collectives.
    static void add_training_thread();
    [[nodiscard]] static bool is_training_thread();

    // Whether the process has an NCCL communicator although no round has ever made one. Reads /proc/self/fd.
    [[nodiscard]] static bool finds_foreign_communicator();
    static void note_communicator_of_round();

private:
    std::unique_lock<std::mutex> lock_;
};

}  // namespace ddl::worker
