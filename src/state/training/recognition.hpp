// Decides which earlier training a call opens again, from the opening states that both have shown.
//
// This code does no I/O, and serves both restarts and new launches. The order of the calls decides nothing, because a
// program may skip the trainings whose results it has.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "state/format/record.hpp"

namespace ddl::state {

// A set of the parts in which two opening states can differ.
using StateParts = unsigned;
inline constexpr StateParts kShapes = 1U;
inline constexpr StateParts kOptimizer = 2U;
inline constexpr StateParts kData = 4U;
inline constexpr StateParts kSeed = 8U;
inline constexpr StateParts kWeights = 16U;
inline constexpr StateParts kAllParts = kShapes | kOptimizer | kData | kSeed | kWeights;

// Whether both digests are known, and differ.
[[nodiscard]] constexpr bool differ(std::uint64_t one, std::uint64_t other) {
    return one != 0 && other != 0 && one != other;
}

// The initial weights count only if a seed makes them repeatable, and if both calls had the same world size.
[[nodiscard]] StateParts differing_parts(const Profile& one, const Profile& other);
// Returns a clause for a message, such as "the training now differs in its data and seed", or "" for no parts.
[[nodiscard]] std::string difference_text(StateParts parts);
// Whether two calls had the same folder, arguments and variables.
[[nodiscard]] bool is_same_place(const Profile& one, const Profile& other);
// Returns the profile of a training that `call` has continued. It keeps what only the earlier call could show.
[[nodiscard]] Profile continued_profile(const Profile& earlier, Profile call);

struct EarlierTraining {
    Profile profile{};
    bool is_over = false;  // Whether the program has finished the training, or left it without an error.
    // The round or the launch that has last opened the training, and the number that orders the trainings by their use.
    std::uint64_t opened_by = 0;
    std::uint64_t used_at = 0;
};

struct OpeningCall {
    Profile profile{};
    bool has_identity = false;
    // Whether the call is one that the program has made before. That is so while it has yet to get back to the training
    // in which it was interrupted. Otherwise the call may be the next one, and the program may have skipped the others.
    bool is_repeated = false;
};

// Returns the index of the training that the call opens again. Returns nullopt if the call fits none, or several that
// cannot be told apart.
[[nodiscard]] std::optional<std::size_t> find_reopened(std::span<const EarlierTraining> trainings,
                                                       const OpeningCall& call);

}  // namespace ddl::state
