// Lets the worker library send messages for the user to its agent, and store notes that later rounds can read. This is
// the worker's side of the protocol in wire/job_note.hpp.
//
// Any thread may call these functions. Each call opens its own connection to the agent. notes_with_prefix() waits for
// the answer as long as the agent lives (at most 24 hours), and tell_user() and put_note() wait for up to 5 s.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/log_level.hpp"
#include "base/message.hpp"
#include "os/fd.hpp"
#include "wire/finding.hpp"
#include "wire/job_note.hpp"
#include "worker/deadline.hpp"

namespace ddl::worker {

// Sends a request without waiting, and returns the connection on which the answer will come. The descriptor is invalid
// if no agent can be reached.
os::Fd send_note_request(wire::NoteRequest request);

// Sends a log line to the agent, which prints it and writes it to the --events file. If no agent accepts the line, it
// is written to stderr.
void tell_user(LogLevel level, const UserMessage& message);
void tell_user(LogLevel level, std::string_view line);

// Reports a finding to the agent, and waits for up to 5 s until it has it. The agents say a finding only once, but a
// process without an agent writes each report to stderr.
void report_finding(wire::FindingNote finding);

// Stores a note with the agent. The note is silently dropped if its key and text are too long for one request.
void put_note(std::uint64_t generation, std::string key, std::string text);
// Returns the notes whose keys begin with `prefix`. Without an agent there are none.
[[nodiscard]] std::vector<wire::JobNote> notes_with_prefix(std::string_view prefix);
// Returns the text of the first note whose key begins with `prefix`, or an empty string if there is no such note.
[[nodiscard]] std::string note_text(std::string_view prefix);
// Does the same, but returns nullopt if the agent has not answered by the deadline, or at Ctrl-C.
[[nodiscard]] std::optional<std::string> note_text(std::string_view prefix, const Deadline& deadline);

}  // namespace ddl::worker
