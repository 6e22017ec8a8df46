// Which state a round goes on from: the newest of the job's own training, and never an older one without a warning.
//
// Pure; rank 0 decides for all. A training is a line of checkpoints, each made from the one before, through any number
// of jobs. A directory's label says whose files it holds. The marks in the agents' memory say what this job has saved.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "state/format/checkpoint_format.hpp"
#include "wire/checkpoint_mark.hpp"

namespace ddl::state {

// What a rank can see. All but the first rank of a node leave it empty.
struct Holdings {
    Stamp in_memory;
    Stamp on_disk;               // the newest that is not known to be damaged
    std::uint64_t training = 0;  // of the file on disk; 0: its directory has no label
    wire::CheckpointMark mark{};
};

struct LoadRules {
    std::uint64_t generation = 0;
    std::uint64_t sequence = 0;      // of the new mark
    std::uint64_t new_training = 1;  // the id, should this job begin one
    bool may_start_over = false;
    bool has_found_damage = false;  // the caller then explains an older state itself
};

struct LoadChoice {
    Stamp newest;  // its run is 0 if there is none
    bool from_disk = false;
    std::size_t reader = 0;       // the first rank that has it
    wire::CheckpointMark mark{};  // with the training and the run of what is saved from now on
    std::string error{};          // if not empty, nothing else counts
    std::string warning{};
};

// `holdings`: by rank.
[[nodiscard]] LoadChoice choose_state(std::span<const Holdings> holdings, const LoadRules& rules);

}  // namespace ddl::state
