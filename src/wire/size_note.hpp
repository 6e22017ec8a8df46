// Defines the job note (job_note.hpp) that says which job size a training needs in order to load its snapshot.
//
// Workers write the note when they resume, when their snapshots begin or cease to need one world size, and when they
// finish. Every agent reads it, since any agent may become the next coordinator. This code does no I/O.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "wire/word_codec.hpp"

namespace ddl::wire {

inline constexpr std::string_view kSizeNotePrefix = "size/";  // each training has one note

struct SizeNote {
    bool is_finished = false;
    int world_size = 0;   // The only world size at which the snapshot loads, or 0 if it loads at any.
    int nodes = 0;        // The number of nodes that gives `world_size`, or 0 if no number of nodes does.
    std::string cause{};  // Says what ties the snapshot to that world size.
    // The program has loaded a checkpoint of its own, so it can go on at another size without the snapshot.
    bool has_own_checkpoint = false;
    // If this is not 0, nodes that are now absent may hold parts of the snapshot, and a round with at least this many
    // nodes should try to load it.
    int least_nodes = 0;
    // Whether the round may still read parts from nodes that take no part in it.
    bool needs_other_nodes = false;
    // Whether the round has gone back to an earlier step, because parts of the job's latest snapshot were missing.
    bool has_lost_steps = false;

    friend bool operator==(const SizeNote&, const SizeNote&) = default;
};
DDL_FIELDS(SizeNote, is_finished, world_size, nodes, cause, has_own_checkpoint, least_nodes, needs_other_nodes,
           has_lost_steps)

}  // namespace ddl::wire
