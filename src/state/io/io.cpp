#include "state/io/io.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <mutex>
#include <set>
#include <system_error>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "ddlaunch/state.hpp"
#include "os/unix_socket.hpp"
#include "worker/agent_notes.hpp"
#include "worker/keyboard_interrupt.hpp"
#include "worker/nccl/result_watch.hpp"
#include "worker/rounds.hpp"

namespace ddl::state {

void throw_checkpoint_error(const std::string& what) {
    throw ddlaunch::CheckpointError("checkpoint: " + printable(what));
}

void throw_with_errno(const std::string& what) {
    const int error = errno;
    throw_checkpoint_error(concat({what, ": ", std::generic_category().message(error)}));
}

void warn_of_checkpoint(const std::string& what) {
    worker::tell_user(LogLevel::kWarning, "checkpoint: " + what);
}

// The set of printed lines is leaked on purpose, because a program may still save, and warn, in its static destructors.
void warn_once_per_process(const std::string& line) {
    static std::mutex mutex;
    static auto* const lines = new std::set<std::string>;
    if (const std::lock_guard lock(mutex); lines->insert(line).second) {
        worker::tell_user(LogLevel::kWarning, line);
    }
}

std::uint64_t random_word() {
    std::uint64_t word = 0;
    if (::getentropy(&word, sizeof word) != 0) {
        throw_with_errno("getentropy");
    }
    return word;
}

os::Fd connect_locally(const std::string& name) {
    os::Fd fd = os::connect_to_own_user(name);
    if (!fd && (errno == EMFILE || errno == ENFILE)) {
        throw_with_errno("socket");
    }
    return fd;
}

Result<std::string> read_start_of_file(const std::string& path, std::size_t max_bytes) {
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    std::string text;
    std::array<char, 4096> piece{};
    ssize_t count = file ? 1 : -1;
    while (count > 0 && text.size() < max_bytes) {
        count = ::read(file.get(), piece.data(), std::min(piece.size(), max_bytes - text.size()));
        text.append(piece.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
    }
    if (count < 0) {
        const int error = errno;
        return unexpected(
            Error{concat({"cannot read ", path, ": ", std::generic_category().message(error)}), error == ENOENT});
    }
    return text;
}

// A rank that does not write is never refused. It still reports the save to ResultWatch, which tracks how the program
// uses the results of NCCL collectives.
void refuse_aborted_results(std::uint64_t step, bool writes) {
    const worker::ResultWatch results;
    results->on_save(step);
    if (!writes || results->may_save()) {
        return;
    }
    const std::string why =
        concat({"step ", std::to_string(step), " is not saved: an aborted NCCL collective may have touched the state"});
    if (results->is_round_broken()) {
        throw ddlaunch::RoundBroken("checkpoint: " + why + ", since the round is broken");
    }
    throw_checkpoint_error(why + "; update it only after wait() or check()");
}

void WaitLimit::check_round() const {
    if ((is_cancelled != nullptr && *is_cancelled) || (should_stop && should_stop()) || worker::is_interrupted()) {
        throw ddlaunch::RoundBroken("checkpoint: cancelled");
    }
    if (round != nullptr) {
        ddlaunch::detail::RoundAccess::throw_if_broken(*round);
    }
}

void WaitLimit::check(const worker::Deadline& deadline, const std::string& awaited) const {
    check_round();
    if (deadline.passed()) {
        const std::string seconds = decimal(std::chrono::duration<double>(timeout).count());
        throw ddlaunch::StoreError(ddlaunch::StoreErrc::kTimeout,
                                   "checkpoint: timed out waiting for " + awaited + " (" + seconds + " s)");
    }
}

void WaitLimit::wait(int fd, short events, const std::string& awaited) const {
    pollfd entry{fd, events, 0};
    wait({&entry, 1}, worker::Deadline(timeout), awaited);
}

void WaitLimit::wait(std::span<pollfd> any, const worker::Deadline& deadline, const std::string& awaited) const {
    constexpr int kCheckEveryMs = 20;
    while (::poll(any.data(), any.size(), kCheckEveryMs) <= 0) {
        check(deadline, awaited);
    }
}

std::string receive_agent_answer(int agent, os::Fd& passed, const WaitLimit& limit) {
    std::array<char, 4096> piece{};
    for (std::string answer;;) {
        limit.wait(agent, POLLIN, "the agent");
        const ssize_t count = os::receive(agent, piece.data(), piece.size(), passed);
        if (count <= 0) {
            return answer;
        }
        answer.append(piece.data(), static_cast<std::size_t>(count));
    }
}

}  // namespace ddl::state
