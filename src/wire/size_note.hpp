// What a training's snapshots ask of the job's size, as a job note (job_note.hpp). Pure.
//
// Workers put it when they resume, when their snapshots begin or cease to need one world size, and when they finish.
// Every agent reads it, since any may coordinate next.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "wire/word_codec.hpp"

namespace ddl::wire {

inline constexpr std::string_view kSizeNotePrefix = "size/";  // each training has one note

struct SizeNote {
    bool is_finished = false;
    int world_size = 0;   // the only one at which its snapshot loads; 0: any
    int nodes = 0;        // that have so many ranks; 0: no number of this job's nodes has
    std::string cause{};  // what ties the snapshot to that size
    // The program has loaded a checkpoint of its own, so it can go on at another size without the snapshot.
    bool has_own_checkpoint = false;
    // If not 0, absent nodes may have parts of the snapshot, and any round with at least so many nodes is worth a try.
    // An agent of 0.4.0 does not read this, and waits for `nodes`.
    int least_nodes = 0;

    friend bool operator==(const SizeNote&, const SizeNote&) = default;
};
DDL_FIELDS(SizeNote, is_finished, world_size, nodes, cause, has_own_checkpoint, least_nodes)

// A note of 0.4.0 ends before has_own_checkpoint, so zeros are added for the rest. nullopt: the note is damaged.
[[nodiscard]] inline std::optional<SizeNote> decode_size_note(const std::string& text) {
    return decode_fields<SizeNote>(text + encode_words({0, 0}));
}

}  // namespace ddl::wire
