// How a worker hands its state to its agent, and asks for it: one request on a connection of its own to the agent's
// Unix socket. Pure.
//
// A request that comes with a descriptor replaces the state of that name. The answer is one StateAnswer, with the
// descriptor that was held until then, if any. The agent then closes the connection. An older agent only closes it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "wire/words.hpp"

namespace ddl::wire {

inline constexpr std::string_view kStateMagic = "DDLHOLD1";  // as a length, more than any worker message has
inline constexpr std::size_t kMaxHeldStates = 16;
inline constexpr std::uint64_t kLoadWarningName = 0;  // of a short text for the next load, which counts as no state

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
