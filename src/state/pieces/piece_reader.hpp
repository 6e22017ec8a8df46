// Checks wanted pieces against a snapshot, and loads them into the memory of the host or of a CUDA device.
//
// A Snapshot of format 2 owns it. Calls block, and are not collective. They throw Misfit, std::invalid_argument for a
// piece that is not valid, and what the PartAccess throws. Beside the tables they need under 64 MiB of host memory.
#pragma once

#include "ddlaunch/state.hpp"
#include "state/pieces/part_reader.hpp"
#include "state/pieces/piece_finder.hpp"

namespace ddl::state {

class DeviceMemory;

// The snapshot is intact, but its names, types or shapes do not match the program's. The message names the tensor.
struct Misfit : ddlaunch::CheckpointError {
    using CheckpointError::CheckpointError;
};

// The parts of one snapshot, wherever they are. Its calls throw if a part cannot be read.
class PartAccess {
public:
    virtual ~PartAccess() = default;

    [[nodiscard]] virtual PieceTable read_table(std::uint64_t part) = 0;  // empty if the snapshot has no such part
    virtual void read(std::uint64_t part, const std::vector<PartStretch>& stretches, const PartReader::Fill& fill) = 0;
};

class PieceReader {
public:
    // `world_size` is the snapshot's, and `start` the rank there that most likely has this rank's shards.
    PieceReader(std::unique_ptr<PartAccess> parts, std::uint64_t world_size, std::uint64_t start);

    [[nodiscard]] const PieceTable& table(int rank);  // -1: that of the replicated part
    void check(int owner, std::span<const Piece> wanted);
    // Changes no target unless all pieces fit.
    void load(int owner, std::span<const Piece> wanted, std::span<void* const> targets);

private:
    struct Target {
        const Piece* piece = nullptr;
        char* memory = nullptr;
        std::vector<PieceSource> sources;
    };

    [[nodiscard]] std::vector<PieceSource> find(int owner, const Piece& wanted);
    void fill_targets(std::span<const Target> targets, const PartReader::Fill& fill);
    void fill_through_host(int owner, const Target& target, DeviceMemory& device);

    std::unique_ptr<PartAccess> parts_;
    std::uint64_t world_size_;
    PieceFinder finder_;
};

}  // namespace ddl::state
