// The worker's side of wire/job_note.hpp: the one route of the library's lines, and notes for later rounds.
//
// Any thread may call. Each call has a connection of its own, and waits for the agent's answer: for a list of notes
// as long as the agent lives, and otherwise up to 5 s.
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

// The agent prints the line and writes it to --events. Without an agent that does so, the line goes to stderr.
void tell_user(LogLevel level, const UserMessage& message);
void tell_user(LogLevel level, std::string_view line);

// A note that is too long for a request is dropped.
void put_note(std::uint64_t generation, std::string key, std::string text);
// nullopt: this process has no agent that keeps notes.
[[nodiscard]] std::optional<std::vector<wire::JobNote>> notes_with_prefix(std::string_view prefix);

}  // namespace ddl::worker
