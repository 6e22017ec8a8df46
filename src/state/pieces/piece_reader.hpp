// Checks that a snapshot contains the requested tensors (pieces), and loads them into host or CUDA device memory.
//
// Each loaded snapshot of format 2 owns a PieceReader. Its calls block, and are not collective. They throw Misfit if
// the snapshot does not match, std::invalid_argument for an invalid piece, and whatever PartAccess throws. Apart from
// the tables, they need less than 64 MiB of host memory.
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

// An interface that reads the parts of one snapshot, wherever they are stored. Its calls throw if a part cannot be
// read.
class PartAccess {
public:
    virtual ~PartAccess() = default;

    // Returns the part's table of pieces, or an empty table if the snapshot has no such part.
    [[nodiscard]] virtual PieceTable read_table(std::uint64_t part) = 0;
    virtual void read(std::uint64_t part, const std::vector<PartStretch>& stretches, const PartReader::Fill& fill) = 0;
};

class PieceReader {
public:
    // `world_size` is the world size at which the snapshot was taken. `start` is the rank of that world that most
    // likely saved the shards which this rank needs.
    PieceReader(std::unique_ptr<PartAccess> parts, std::uint64_t world_size, std::uint64_t start);

    // Returns the table of the pieces that `rank` has saved. If `rank` is -1, it returns the replicated part's table.
    [[nodiscard]] const PieceTable& table(int rank);
    void check(int owner, std::span<const Piece> wanted);
    // Copies each wanted[i] from the snapshot to targets[i]. It changes no target unless all pieces match the snapshot.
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
