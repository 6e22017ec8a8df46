// Defines the request by which a worker stores its in-memory state with its agent, or fetches that state. Each request
// has its own connection to the agent's Unix socket. This code does no I/O.
//
// If a file descriptor comes with the request, it replaces the state that the agent holds under that name. The answer
// is one StateAnswer, with the descriptor that was held until then, if any. The agent then closes the connection. An
// older agent closes it without an answer.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "wire/words.hpp"

namespace ddl::wire {

// A state request begins with these bytes. Read as a length, they are too large to begin an ordinary worker message.
inline constexpr std::string_view kStateMagic = "DDLHOLD1";
inline constexpr std::size_t kMaxHeldStates = 16;
// Under this name a worker leaves a warning for the next load to print. It does not count towards kMaxHeldStates.
inline constexpr std::uint64_t kLoadWarningName = 0;

struct StateRequest {
    std::uint64_t name = 0;
    std::uint64_t generation = 0;
};

enum class StateAnswer : char { kDone = 'd', kOtherRound = 'r', kTooMany = 'm' };

[[nodiscard]] inline std::string encode_state_request(const StateRequest& request) {
    return std::string(kStateMagic) + encode_words({request.name, request.generation});
}

[[nodiscard]] inline std::optional<StateRequest> decode_state_request(std::string_view bytes) {
    if (bytes.size() != 3 * kWordBytes || !bytes.starts_with(kStateMagic)) {
        return std::nullopt;
    }
    return StateRequest{word_at(bytes, 1), word_at(bytes, 2)};
}

}  // namespace ddl::wire
