// Puts a UserMessage into the agent messages that carry one to other nodes.
//
// The coordinator and the agent use these functions. They keep the message's parts apart, so that the node that prints
// the message can lay it out for a terminal.
#pragma once

#include "base/message.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

// Converts the message to a notice that is marked as being the same for all nodes.
[[nodiscard]] inline wire::Notice as_notice(const UserMessage& message, bool is_warning = false) {
    return {.message = message, .warning = is_warning, .common = true};
}

// Makes the message the reason for the end of the job.
inline void set_reason(wire::JobOver& over, const UserMessage& reason) {
    over.why = reason.line();
    over.remedy_bytes = static_cast<int>(reason.remedy.size());
}

}  // namespace ddl::core
