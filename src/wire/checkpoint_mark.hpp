// Defines and encodes a checkpoint mark, which records the latest checkpoint that a job has reached in one directory.
//
// Workers store a mark as a job note (wire/job_note.hpp) whenever they load or save a checkpoint or a snapshot. Every
// agent of the job remembers the latest mark. So the next round knows which checkpoint should exist, whichever disks it
// sees.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/concat.hpp"
#include "wire/job_note.hpp"
#include "wire/words.hpp"

namespace ddl::wire {

inline constexpr std::string_view kMarkNotePrefix = "mark/";
inline constexpr std::size_t kMarkWords = 6;
inline constexpr std::size_t kMarkBytes = kMarkWords * kWordBytes;

// Says whether the job has a checkpoint on disk. After kStartedOver, it has had one and has gone on without it.
enum class Durability : std::uint8_t { kNoState, kStartedOver, kDisk };

struct CheckpointMark {
    std::uint64_t generation = 0;
    std::uint64_t sequence = 0;  // Orders the marks of one generation: a later mark has a greater number.
    // The LineageId of the checkpoints, which later jobs inherit with the files. The value 0 means that there is no
    // mark.
    std::uint64_t training = 0;
    std::uint64_t run = 0;
    std::uint64_t step = 0;
    Durability durability = Durability::kNoState;

    [[nodiscard]] bool is_later_than(const CheckpointMark& other) const {
        return training != 0 && (other.training == 0 || generation > other.generation ||
                                 (generation == other.generation && sequence > other.sequence));
    }
    friend bool operator==(const CheckpointMark&, const CheckpointMark&) = default;
};

[[nodiscard]] inline std::string encode_mark(const CheckpointMark& mark) {
    return encode_words({mark.generation, mark.sequence, mark.training, mark.run, mark.step,
                         static_cast<std::uint64_t>(mark.durability)});
}

// Decodes the mark at the start of `bytes`. Returns nullopt if the bytes are too few or invalid.
[[nodiscard]] inline std::optional<CheckpointMark> decode_mark(std::string_view bytes) {
    const auto word = [bytes](std::size_t index) {
        return word_at(bytes, index);
    };
    if (bytes.size() < kMarkBytes || word(5) > static_cast<std::uint64_t>(Durability::kDisk)) {
        return std::nullopt;
    }
    return CheckpointMark{word(0), word(1), word(2), word(3), word(4), static_cast<Durability>(word(5))};
}

// `name` is a number that identifies the checkpoint directory.
[[nodiscard]] inline std::string key_of_mark(std::uint64_t name) {
    return concat({kMarkNotePrefix, std::to_string(name), "/"});
}

[[nodiscard]] inline bool is_key_of_mark(std::string_view key) {
    return key.starts_with(kMarkNotePrefix);
}

// The note has the mark's own time. Several nodes store marks of one directory, and the mark of a slow node must not
// replace a later one.
[[nodiscard]] inline JobNote note_of_mark(std::uint64_t name, const CheckpointMark& mark) {
    return {key_of_mark(name), encode_mark(mark), mark.generation, mark.sequence};
}

}  // namespace ddl::wire
