// What all calls that keep or load state share: how they fail, and how they wait.
//
// They throw, as the public calls above them do. A Result is for a failure that the caller can get around.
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

// Small enough to stay in the processor's cache between checksum and copy.
inline constexpr std::size_t kChunkBytes = std::size_t{256} << 10U;

[[noreturn]] void throw_checkpoint_error(const std::string& what);
[[noreturn]] void throw_with_errno(const std::string& what);
void warn_of_checkpoint(const std::string& what);
void warn_once_per_process(const std::string& line);  // any thread may call it
[[nodiscard]] std::uint64_t random_word();
[[nodiscard]] Result<std::string> read_start_of_file(const std::string& path, std::size_t max_bytes);
// To the Unix socket of that name; none unless a process of this user listens there.
[[nodiscard]] os::Fd connect_locally(const std::string& name);

// Throws if this rank `writes`, and an aborted NCCL collective may have touched its state.
void refuse_aborted_results(std::uint64_t step, bool writes);

// It speaks for the node's disk and agent.
[[nodiscard]] inline bool is_first_on_node(const ddlaunch::World& world) {
    return world.local_rank == 0 || world.rank == 0;
}

// What ends a wait: a broken round (RoundBroken), or the time (StoreError, kTimeout).
struct WaitLimit {
    const ddlaunch::Round* round = nullptr;
    std::chrono::milliseconds timeout = ddlaunch::StoreOptions().timeout;
    const std::atomic<bool>* is_cancelled = nullptr;  // for a thread of the library; counts as a broken round
    std::function<bool()> should_stop{};              // so does this, if it returns true

    void check_round() const;
    void check(const worker::Deadline& deadline, const std::string& awaited) const;
    void wait(int fd, short events, const std::string& awaited) const;
    void wait(std::span<pollfd> any, const worker::Deadline& deadline, const std::string& awaited) const;
};

// Reads an agent's answer, and the descriptor that comes with it, up to the connection's end. The agent has then closed
// a state that it gives up, and freeing the pages falls to this process.
[[nodiscard]] std::string receive_agent_answer(int agent, os::Fd& passed, const WaitLimit& limit);

}  // namespace ddl::state
