// One message for people, as an effect of core.
#pragma once

#include <string>

#include "base/log_level.hpp"
#include "base/message.hpp"

namespace ddl::core {

using Severity = LogLevel;

struct Say {
    Severity severity = Severity::kInfo;
    UserMessage message;

    friend bool operator==(const Say&, const Say&) = default;
};

// "; HINT" for the end of a line; empty without a hint.
[[nodiscard]] inline std::string as_hint(const std::string& hint) {
    return hint.empty() ? "" : "; " + hint;
}

}  // namespace ddl::core
