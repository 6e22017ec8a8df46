// Writes the cause of a job's failure to the file where a platform looks for it. For example, `kubectl describe` shows
// the contents of /dev/termination-log.
#pragma once

#include <string>

#include "wire/agent_message.hpp"

namespace ddl::run {

// Returns a message with the job's first failure and its exit code, or "" if the job succeeded. `reported` is this
// process's exit status, which differs from the job's exit code with --exit-code=class.
[[nodiscard]] std::string termination_message(const wire::JobOver& over, int reported);

// Writes `text` to `path`, cut to the 1,024 bytes that SageMaker keeps. It replaces an earlier message from ddlaunch,
// but not a message that the program has written. It does nothing if the path is empty or not writable, since the
// console shows the same information.
void write_termination_message(const std::string& path, std::string text);

}  // namespace ddl::run
