// Defines and encodes the agent's advice to a worker on how much memory snapshots may use.
//
// The encoded advice is the text of the agent's answer to PartAction::kRoom.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "wire/words.hpp"

namespace ddl::wire {

inline constexpr std::chrono::milliseconds kShortestMemoryPoll(10);
inline constexpr std::chrono::milliseconds kLongestMemoryPoll(1000);

enum class MemoryPressure : std::uint8_t {
    kNone,
    kShort,     // Memory is short. The worker should free what it can without losing a snapshot.
    kCritical,  // The program is about to be killed for lack of memory.
};

struct MemoryAdvice {
    std::uint64_t room = UINT64_MAX / 2;  // the bytes that snapshots may still take
    MemoryPressure pressure = MemoryPressure::kNone;
    std::chrono::milliseconds ask_again_in = kLongestMemoryPoll;
};

[[nodiscard]] inline std::string encode_memory_advice(const MemoryAdvice& advice) {
    return encode_words({advice.room, static_cast<std::uint64_t>(advice.pressure),
                         static_cast<std::uint64_t>(advice.ask_again_in.count())});
}

[[nodiscard]] inline std::optional<MemoryAdvice> decode_memory_advice(std::string_view bytes) {
    if (bytes.size() < 3 * kWordBytes || word_at(bytes, 1) > static_cast<std::uint64_t>(MemoryPressure::kCritical)) {
        return std::nullopt;
    }
    const std::chrono::milliseconds pause(static_cast<std::int64_t>(word_at(bytes, 2)));
    return MemoryAdvice{word_at(bytes, 0), static_cast<MemoryPressure>(word_at(bytes, 1)),
                        std::clamp(pause, kShortestMemoryPoll, kLongestMemoryPoll)};
}

}  // namespace ddl::wire
