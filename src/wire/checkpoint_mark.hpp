// How far a job has got with the checkpoints of one directory. Pure.
//
// Workers hand a mark to their agent at each load, save and keep, and every agent of the job remembers the latest. So
// the next round knows what there should be, whichever disks it sees.
//
// A request is kMarkMagic, a mark and, for a relative directory, the worker's working directory. It has a connection of
// its own to the agent's Unix socket. The answer is the agent's mark of that name. An older agent only closes it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "wire/words.hpp"

namespace ddl::wire {

inline constexpr std::string_view kMarkMagic = "DDLMARK1";  // as a length, more than any worker message has
inline constexpr std::size_t kMarkWords = 7;
inline constexpr std::size_t kMarkBytes = kMarkWords * kWordBytes;
inline constexpr std::size_t kMaxMarkDirectoryBytes = 2048;  // a longer working directory is cut

// The most durable place that the job's state has ever had.
enum class Durability : std::uint8_t { kNoState, kMemory, kDisk };

struct CheckpointMark {
    std::uint64_t name = 0;  // of the directory
    std::uint64_t generation = 0;
    std::uint64_t sequence = 0;  // grows within a generation
    std::uint64_t training = 0;  // the LineageId, which later jobs inherit with the files; 0: this is no mark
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

// Of the first bytes.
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
