// A StagingFolder is a temporary folder in which the program writes files for a snapshot, or reads the files of a
// loaded snapshot. The destructor removes the folder.
//
// The folder is created in memory, next to the agent's socket, if that file system has ample space. If the worker is
// killed, the agent's guard process removes it from there. Otherwise the folder is created in the snapshot directory on
// disk, where a killed worker's folder is later removed like an old snapshot.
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
    // `bytes` is the total size that all ranks of this node will write, if known. Throws NoRoom if no folder can be
    // created.
    StagingFolder(const AgentParts& agent, wire::SnapshotId snapshot, std::optional<std::uint64_t> bytes);
    StagingFolder(const StagingFolder&) = delete;
    StagingFolder& operator=(const StagingFolder&) = delete;
    ~StagingFolder();

    [[nodiscard]] const std::filesystem::path& path() const {
        return path_;
    }
    // move_into() appends the folder's files to `part`, and deletes each file once it is copied. fill() writes `files`
    // into the folder. Both throw CheckpointError.
    void move_into(StateBuffer& part) const;
    void fill(const std::vector<PartFile>& files) const;

    // Removes the staging folders that rounds other than `generation` have left in memory.
    static void remove_leftovers(const AgentParts& agent, std::uint64_t generation);

private:
    std::filesystem::path path_;
    pid_t owner_;
};

}  // namespace ddl::state
