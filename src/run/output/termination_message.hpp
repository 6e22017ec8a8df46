// The cause of a failure, in the file where a platform looks for it: `kubectl describe` shows /dev/termination-log.
#pragma once

#include <string>

#include "wire/agent_message.hpp"

namespace ddl::run {

// The first cause and the exit code; empty for a success. `reported`: as for verdict().
[[nodiscard]] std::string termination_message(const wire::JobOver& over, int reported);

// Replaces an earlier message of ours, but none that the program has written. Does nothing if the path is empty or
// cannot be written: the console has said the same. Cuts the text at 1,024 bytes, which is what SageMaker keeps.
void write_termination_message(const std::string& path, std::string text);

}  // namespace ddl::run
