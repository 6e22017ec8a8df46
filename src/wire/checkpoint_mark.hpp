// Defines and encodes a checkpoint mark, which records the latest checkpoint that a job has reached in one directory.
//
// Workers hand a mark to their agent whenever they load a checkpoint, save one or keep state in memory. Every agent of
// the job remembers the latest mark. So the next round knows which checkpoint should exist, whichever disks it sees.
//
// A request consists of kMarkMagic, a mark and, if the directory is a relative path, the worker's working directory. It
// is sent on a separate connection to the agent's Unix socket. The agent answers with the mark that it has for that
// directory. An older agent closes the connection without an answer.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "wire/words.hpp"

namespace ddl::wire {

// A mark request begins with these bytes. Read as a length, they are too large to begin an ordinary worker message.
inline constexpr std::string_view kMarkMagic = "DDLMARK1";
inline constexpr std::size_t kMarkWords = 7;
inline constexpr std::size_t kMarkBytes = kMarkWords * kWordBytes;
inline constexpr std::size_t kMaxMarkDirectoryBytes = 2048;  // A longer working directory is truncated.

// The most durable kind of storage in which the job has ever saved its state.
enum class Durability : std::uint8_t { kNoState, kMemory, kDisk };

struct CheckpointMark {
    std::uint64_t name = 0;  // A number that identifies the checkpoint directory.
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
    return encode_words({mark.name, mark.generation, mark.sequence, mark.training, mark.run, mark.step,
                         static_cast<std::uint64_t>(mark.durability)});
}

// Decodes the mark at the start of `bytes`. Returns nullopt if the bytes are too few or invalid.
[[nodiscard]] inline std::optional<CheckpointMark> decode_mark(std::string_view bytes) {
    const auto word = [bytes](std::size_t index) {
        return word_at(bytes, index);
    };
    if (bytes.size() < kMarkBytes || word(6) > static_cast<std::uint64_t>(Durability::kDisk)) {
        return std::nullopt;
    }
    return CheckpointMark{word(0), word(1), word(2), word(3), word(4), word(5), static_cast<Durability>(word(6))};
}

}  // namespace ddl::wire
