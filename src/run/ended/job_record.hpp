// Builds and parses the record that is kept of each launch. A record says where the job ran and what its first error
// was, and has those keys of the result file that cannot hold a secret.
//
// These functions do no I/O. JobRecorder writes the records, and `ddlaunch status` reads them. Only keys on an explicit
// list are copied from the result file, so that a new key cannot leak into the record by accident.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "core/rounds/job.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {

// Maps each key of a record to its value as text. A missing key and a JSON null both read as an empty string.
using JobRecord = std::map<std::string, std::string>;

// Returns the reason why the job ended (`over.why`), without any text that it quotes from a program, a hook or a
// command line. Such text could hold a secret.
[[nodiscard]] std::string unquoted_reason(const wire::JobOver& over);

// Returns the keys "error" and "place" for a job's first failure, and "core_dump" if it has left one. The error is one
// line.
[[nodiscard]] JobRecord failure_record(const wire::Death& death);

// Returns the keys "stall", "stall_place" and "hung" for a job that makes no progress.
[[nodiscard]] JobRecord stall_record(const core::Stall& stall);

// Returns the record as a line of JSON, made of `launch` and selected keys of `result`. `result` is the text of the
// result file, or empty while the job runs.
[[nodiscard]] std::string job_record_text(const JobRecord& launch, std::string_view result);

// Parses the text of a record. Returns an empty record if the text is damaged.
[[nodiscard]] JobRecord parse_job_record(std::string_view text);

}  // namespace ddl::run
