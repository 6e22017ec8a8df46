// Names this program's release, and makes the message that refuses an agent that runs another one.
//
// All agents of a job run the same release, so the messages between them may change freely from one release to the
// next. The messages that can reach another release have a member `release` (agent_message.hpp), which core compares.
#pragma once

#include <string>
#include <string_view>

#include "base/message.hpp"

namespace ddl::wire {

[[nodiscard]] std::string own_release();

// Returns a message such as "h1 runs ddlaunch 0.8.0, but h0 runs 0.7.0", with the remedy. `other` is the agent that
// runs `release`, and `self` is this agent. `release` is empty if the other agent has not named it.
[[nodiscard]] UserMessage release_mismatch(std::string_view other, std::string_view release, std::string_view self);

}  // namespace ddl::wire
