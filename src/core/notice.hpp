// Sends a UserMessage to other nodes in a way that preserves its parts (what, why, outcome and remedy).
//
// The message is sent as a single line of text, together with the lengths of its parts. An older agent reads only the
// line.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/message.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

// Converts the message to a notice that is marked as being the same for all nodes.
[[nodiscard]] inline wire::Notice as_notice(const UserMessage& message, bool is_warning = false) {
    return {.text = message.line(),
            .warning = is_warning,
            .common = true,
            .why_bytes = static_cast<int>(message.why.size()),
            .outcome_bytes = static_cast<int>(message.outcome.size()),
            .remedy_bytes = static_cast<int>(message.remedy.size())};
}

// Splits a notice's text back into the parts of its message. If the lengths do not fit, because the text was truncated
// on the way, the text stays in one piece.
[[nodiscard]] inline UserMessage message_in(const wire::Notice& notice) {
    UserMessage message{notice.text};
    const auto take_end = [&rest = message.what](std::string_view separator, int bytes) {
        const auto size = static_cast<std::size_t>(bytes);
        if (bytes <= 0 || size >= rest.size() || !rest.substr(0, rest.size() - size).ends_with(separator)) {
            return std::string();
        }
        std::string part = rest.substr(rest.size() - size);
        rest.resize(rest.size() - size - separator.size());
        return part;
    };
    message.remedy = take_end("; ", notice.remedy_bytes);
    message.outcome = take_end("; ", notice.outcome_bytes);
    message.why = take_end(": ", notice.why_bytes);
    return message;
}

// Makes the message the reason for the end of the job.
inline void set_reason(wire::JobOver& over, const UserMessage& reason) {
    over.why = reason.line();
    over.remedy_bytes = static_cast<int>(reason.remedy.size());
}

}  // namespace ddl::core
