// Chooses the checkpoint from which a round resumes. It is the newest one of the job's own training, and the user gets
// a warning if it is older than the step that the job had reached.
//
// This code does no I/O, and rank 0 runs it for all ranks. A training is a chain of checkpoints, each made from the one
// before, and may span many jobs. A directory's label file says which training owns its checkpoints. Each agent holds a
// CheckpointMark, which records what the current job has saved.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "state/format/checkpoint_format.hpp"
#include "wire/checkpoint_mark.hpp"

namespace ddl::state {

// The checkpoints that one node has. Only the first rank of each node fills this in.
struct Holdings {
    Stamp on_disk;               // the newest checkpoint file that is not known to be damaged
    std::uint64_t training = 0;  // the training id in the directory's label, or 0 if there is no label
    wire::CheckpointMark mark{};
};

struct LoadRules {
    std::uint64_t generation = 0;
    std::uint64_t sequence = 0;      // the sequence number for the new CheckpointMark
    std::uint64_t new_training = 1;  // the id to use if this job starts a new training
    bool may_start_over = false;
    // Whether this load has already skipped a damaged file. The caller then warns about the older checkpoint itself.
    bool has_found_damage = false;
};

struct LoadChoice {
    // The chosen checkpoint. `newest.run` is 0 if there is none.
    Stamp newest;
    // The lowest rank that has the chosen checkpoint.
    std::size_t reader = 0;
    // The job's new progress record. It has the training id and the run number for all later saves.
    wire::CheckpointMark mark{};
    // If this is not empty, the load fails with this message, and the other members are meaningless.
    std::string error{};
    std::string warning{};
};

// Chooses the checkpoint to load. `holdings` has one entry for each rank, in rank order.
[[nodiscard]] LoadChoice choose_state(std::span<const Holdings> holdings, const LoadRules& rules);

}  // namespace ddl::state
