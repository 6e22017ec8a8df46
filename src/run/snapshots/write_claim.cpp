#include "run/snapshots/write_claim.hpp"

#include <fcntl.h>

#include <cerrno>
#include <chrono>

#include "os/fd.hpp"
#include "os/write_all.hpp"
#include "wire/words.hpp"

namespace ddl::run {

std::string WriteClaim::path_of(unsigned attempt) const {
    return part_path_ + kClaimSuffix + std::to_string(attempt);
}

// Writes state_ to the claim file. Errors are ignored: without updates, another node takes over the part.
void WriteClaim::store(int file) const {
    static_cast<void>(
        os::write_all(file, wire::encode_words({state_.writer, state_.heartbeats, state_.done_bytes, agent_})));
}

int WriteClaim::acquire(unsigned attempt) {
    std::string path = path_of(attempt);
    const os::Fd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666));
    if (!file) {
        return errno;
    }
    const std::lock_guard lock(mutex_);
    held_path_ = std::move(path);
    state_ = {.writer = static_cast<std::uint64_t>(std::chrono::system_clock::now().time_since_epoch().count())};
    store(file.get());
    return 0;
}

void WriteClaim::release() {
    const std::lock_guard lock(mutex_);
    ::unlink(std::exchange(held_path_, {}).c_str());
}

// The file is opened and closed for each heartbeat, because NFS shows a write to other nodes only if they open the file
// after the writer has closed it.
void WriteClaim::heartbeat(std::uint64_t done_bytes) {
    const std::lock_guard lock(mutex_);
    if (held_path_.empty()) {
        return;
    }
    os::Fd file(::open(held_path_.c_str(), O_WRONLY | O_CLOEXEC));
    // An S3 mount cannot modify a file, only replace it.
    if (!file) {
        file.reset(::open(held_path_.c_str(), O_WRONLY | O_TRUNC | O_CLOEXEC));
    }
    ++state_.heartbeats;
    state_.done_bytes = done_bytes;
    store(file.get());
}

std::optional<ClaimState> WriteClaim::read(unsigned attempt) const {
    const os::Fd file(::open(path_of(attempt).c_str(), O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC));
    if (!file && errno == ENOENT) {
        return std::nullopt;
    }
    std::string bytes(4 * wire::kWordBytes, '\0');
    if (::read(file.get(), bytes.data(), bytes.size()) < static_cast<ssize_t>(3 * wire::kWordBytes)) {
        return ClaimState();
    }
    return ClaimState{wire::word_at(bytes, 0), wire::word_at(bytes, 1), wire::word_at(bytes, 2),
                      wire::word_at(bytes, 3)};
}

bool WriteClaim::is_of_this_agent() const {
    // The loop needs a bound, because every claim seems to exist in a directory that cannot be read.
    constexpr unsigned kMaxAttempts = 64;
    bool is_own = false;
    for (unsigned attempt = 0; attempt < kMaxAttempts; ++attempt) {
        const std::optional<ClaimState> state = read(attempt);
        if (!state) {
            return is_own;
        }
        is_own = state->agent == agent_;
    }
    return false;
}

}  // namespace ddl::run
