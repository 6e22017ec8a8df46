// A folder through which the files of a program's own writer or reader pass, and which goes with this object.
//
// It lies in memory, beside the agent's socket, if that has ample room: the agent's guard then removes it after a kill.
// Otherwise it lies among the snapshots on disk, and what a killed worker leaves is removed like an old snapshot.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <filesystem>
#include <optional>
#include <vector>

#include "state/format/part_format.hpp"
#include "state/memory/buffer.hpp"
#include "state/peers/agent_parts.hpp"

namespace ddl::state {

class StagingFolder {
public:
    // `bytes`: what all ranks of this node will write, if that is known. Throws NoRoom if no folder can be made.
    StagingFolder(const AgentParts& agent, wire::SnapshotId snapshot, std::optional<std::uint64_t> bytes);
    StagingFolder(const StagingFolder&) = delete;
    StagingFolder& operator=(const StagingFolder&) = delete;
    ~StagingFolder();

    [[nodiscard]] const std::filesystem::path& path() const {
        return path_;
    }
    // Both throw CheckpointError. The first empties the folder file by file.
    void move_into(StateBuffer& part) const;
    void fill(const std::vector<PartFile>& files) const;

    static void remove_leftovers(const AgentParts& agent, std::uint64_t generation);  // of earlier rounds, in memory

private:
    std::filesystem::path path_;
    pid_t owner_;
};

}  // namespace ddl::state
