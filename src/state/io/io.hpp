// Helpers for errors, warnings and waits, which all code that saves or loads state shares.
//
// These functions throw on failure, like the public API that calls them. They return a Result only where the caller can
// recover from the failure.
#pragma once

#include <poll.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <span>
#include <string>

#include "base/result.hpp"
#include "ddlaunch/elastic.hpp"
#include "os/fd.hpp"
#include "worker/deadline.hpp"

namespace ddl::state {

// Data is processed in chunks of this size, so that a chunk stays in the CPU cache between its checksum and its copy.
inline constexpr std::size_t kChunkBytes = std::size_t{256} << 10U;

[[noreturn]] void throw_checkpoint_error(const std::string& what);
[[noreturn]] void throw_with_errno(const std::string& what);
void warn_of_checkpoint(const std::string& what);
// Prints the warning unless this process has already printed the same line. Any thread may call it.
void warn_once_per_process(const std::string& line);
[[nodiscard]] std::uint64_t random_word();
[[nodiscard]] Result<std::string> read_start_of_file(const std::string& path, std::size_t max_bytes);
// Connects to the Unix socket `name`. Returns an invalid descriptor unless a process of the same user listens there.
[[nodiscard]] os::Fd connect_locally(const std::string& name);

// Guards a save against corrupt state. Throws if this rank is about to write its state (`writes`) and an aborted NCCL
// collective may have changed that state.
void refuse_aborted_results(std::uint64_t step, bool writes);

// Returns whether this is the node's first rank, which deals with the node's disk and agent on behalf of the other
// ranks.
[[nodiscard]] inline bool is_first_on_node(const ddlaunch::World& world) {
    return world.local_rank == 0 || world.rank == 0;
}

// Limits a blocking call. A wait throws RoundBroken if the round breaks, and StoreError (kTimeout) after `timeout`.
struct WaitLimit {
    const ddlaunch::Round* round = nullptr;
    std::chrono::milliseconds timeout = ddlaunch::StoreOptions().timeout;
    // Lets the library cancel a wait in one of its background threads. If the flag is true, the wait throws
    // RoundBroken.
    const std::atomic<bool>* is_cancelled = nullptr;
    // If this function is set and returns true, the wait also throws RoundBroken.
    std::function<bool()> should_stop{};

    void check_round() const;
    void check(const worker::Deadline& deadline, const std::string& awaited) const;
    void wait(int fd, short events, const std::string& awaited) const;
    void wait(std::span<pollfd> any, const worker::Deadline& deadline, const std::string& awaited) const;
};

// Reads the agent's answer until the agent closes the connection, and stores any descriptor that comes with it in
// `passed`. By that time the agent has closed its own descriptor of any state that it gives up, so this process, and
// not the agent, spends the time to free that memory.
[[nodiscard]] std::string receive_agent_answer(int agent, os::Fd& passed, const WaitLimit& limit);

}  // namespace ddl::state
