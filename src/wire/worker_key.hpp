// Defines how the worker library asks its agent for the workers' key, which encrypts their traffic between nodes.
//
// The library lists the notes with one of these keys (wire/job_note.hpp), and the text of the answer is the workers'
// key. The text is empty in a job that opens no port. These notes are never sent between agents.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace ddl::wire {

inline constexpr std::string_view kWorkerKeyNote = "worker-key";

// An agent has this note only if the store of the current round has that port, and an agent serves it. Any other store
// does not know the key.
[[nodiscard]] inline std::string store_key_note(std::uint16_t port) {
    return "store-key/" + std::to_string(port);
}

}  // namespace ddl::wire
