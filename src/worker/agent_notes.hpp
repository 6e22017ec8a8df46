// Lets the worker library send messages for the user to its agent, and store notes that later rounds can read. This is
// the worker's side of the protocol in wire/job_note.hpp.
//
// Any thread may call these functions. Each call opens its own connection to the agent and waits for the answer:
// notes_with_prefix() for as long as the agent lives (at most 24 hours), and the other functions for up to 5 s.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/log_level.hpp"
#include "base/message.hpp"
#include "wire/job_note.hpp"

namespace ddl::worker {

// Sends a log line to the agent, which prints it and writes it to the --events file. If no agent accepts the line, it
// is written to stderr.
void tell_user(LogLevel level, const UserMessage& message);
void tell_user(LogLevel level, std::string_view line);

// Stores a note with the agent. The note is silently dropped if its key and text are too long for one request.
void put_note(std::uint64_t generation, std::string key, std::string text);
// Returns the notes whose keys begin with `prefix`, or nullopt if this process has no agent that keeps notes.
[[nodiscard]] std::optional<std::vector<wire::JobNote>> notes_with_prefix(std::string_view prefix);

}  // namespace ddl::worker
