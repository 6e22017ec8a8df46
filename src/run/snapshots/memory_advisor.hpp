// Answers a worker that asks how much memory it may use for snapshots. It reads the node's memory limits and passes
// them to core::MemoryPolicy, which decides.
//
// SnapshotService owns this class. It reads only the kernel's files and the staging directory, and it reads nothing
// until it is asked.
#pragma once

#include <sys/types.h>

#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/snapshots/memory_policy.hpp"
#include "os/memory_room.hpp"
#include "wire/part_request.hpp"

namespace ddl::run {

class MemoryAdvisor {
public:
    explicit MemoryAdvisor(std::string staging_directory) : staging_directory_(std::move(staging_directory)) {
    }

    [[nodiscard]] wire::PartAnswer answer(int connection);
    [[nodiscard]] wire::MemoryAdvice advice();

    void on_out_of_memory() {
        policy_.on_out_of_memory();
    }

private:
    [[nodiscard]] std::vector<MemoryLimit> read_limits();
    [[nodiscard]] wire::MemoryAdvice advice_for(const std::vector<MemoryLimit>& limits);
    [[nodiscard]] std::optional<std::int64_t> count_snapshot_bytes();

    std::string staging_directory_;
    std::set<pid_t> holders_;  // The processes that have asked for memory, and so may hold snapshot buffers.
    std::optional<os::MemoryMeter> meter_;
    core::MemoryPolicy policy_;
};

}  // namespace ddl::run
