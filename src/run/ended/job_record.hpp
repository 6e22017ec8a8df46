// What is kept of a launch: where it ran, its first error, and those keys of its result file that can hold no secret.
//
// Pure. JobRecorder writes it, and `ddlaunch status` reads it. Keys are copied by name, so that a new key of the result
// stays out until it is listed.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "wire/agent_message.hpp"

namespace ddl::run {

// The values as texts, by their keys. A missing key and null both read as empty.
using JobRecord = std::map<std::string, std::string>;

// Returns `over.why` without what it quotes from a program, a hook or a command line.
[[nodiscard]] std::string unquoted_reason(const wire::JobOver& over);

// Returns the keys "error" and "place" for a job's first failure. The error is one line, in which secrets are hidden.
[[nodiscard]] JobRecord failure_record(const wire::Death& death, const std::vector<std::string>& secrets);

// `result` is the text of the result file, or empty while the job runs.
[[nodiscard]] std::string job_record_text(const JobRecord& launch, std::string_view result);

// The record of a damaged text is empty.
[[nodiscard]] JobRecord parse_job_record(std::string_view text);

}  // namespace ddl::run
