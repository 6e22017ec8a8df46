// Defines what JsonWriter and JsonReader have in common. These two archives turn any struct that has fields() into JSON
// and back, for agent messages and for the debug log.
//
// A time is a number of nanoseconds. An enum is its name if names_of() knows it, and else its number. A sum type is an
// object whose only key is the name of the alternative's type.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "wire/agent_message.hpp"
#include "wire/job_states.hpp"

namespace ddl::wire {

enum class JsonMode : std::uint8_t {
    // Every field must be present. A byte that is not UTF-8 becomes U+FFFD, and no number may exceed INT64_MAX.
    kStrict,
    // The reader skips the fields that are missing or have a bad value, and never has an error.
    kLenient,
    // Every field must be present, and any value survives. A text that is not UTF-8 becomes an array of its bytes.
    kExact,
};

inline constexpr std::array kJoiningNames = {"gathering", "by_place", "by_token"};
inline constexpr std::array kStepActions = {"ask", "propose", "agree", "withdraw", "done"};
inline constexpr std::array kStopReasons = {"failure", "membership"};
inline constexpr std::array kExitOrigins = {"success", "worker", "launcher"};

inline const auto& names_of(DeathKind /*tag*/) {
    return kCauseNames;
}
inline const auto& names_of(Joining /*tag*/) {
    return kJoiningNames;
}
inline const auto& names_of(ScaleUp /*tag*/) {
    return kScaleUpNames;
}
inline const auto& names_of(StepAction /*tag*/) {
    return kStepActions;
}
inline const auto& names_of(StopReason /*tag*/) {
    return kStopReasons;
}
inline const auto& names_of(ExitOrigin /*tag*/) {
    return kExitOrigins;
}

// Returns the name of a type without its namespaces. GCC describes this function as "... [with T = ddl::core::Say;
// ...]", and clang as "... [T = ddl::core::Say]".
template <class T>
constexpr std::string_view type_name() {
    constexpr std::string_view kFunction = __PRETTY_FUNCTION__;
    constexpr std::size_t kStart = kFunction.find("T = ") + 4;
    constexpr std::string_view kName = kFunction.substr(kStart, kFunction.find_first_of(";]", kStart) - kStart);
    return kName.substr(kName.rfind(':') + 1);  // npos + 1 is 0
}

}  // namespace ddl::wire
