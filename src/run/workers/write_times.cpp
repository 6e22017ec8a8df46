#include "run/workers/write_times.hpp"

#include <sys/inotify.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <vector>

#include "os/bounded_read.hpp"
#include "os/clock.hpp"

namespace ddl::run {
namespace {

// Watching begins only after this delay. Closing an inotify instance takes the kernel some milliseconds, which would
// slow down a job that ends at once.
constexpr auto kBeforeWatching = std::chrono::milliseconds(20);
constexpr auto kReadPause = std::chrono::milliseconds(20);

}  // namespace

WriteTimes::WriteTimes(net::Loop& loop) : loop_(loop), begin_(loop), pause_(loop) {
}

void WriteTimes::watch(int slot, const std::string& path) {
    const int former = std::exchange(files_[slot], {path}).id;
    if (former >= 0 &&
        std::ranges::none_of(files_, [former](const auto& entry) { return entry.second.id == former; })) {
        ::inotify_rm_watch(inotify_.get(), former);
    }
    if (!std::exchange(will_begin_, true)) {
        begin_.start(kBeforeWatching, [this] { begin(); });
    }
}

// Adds the missing inotify watches. That goes through bounded_read(), because looking up a directory blocks if its file
// server hangs. Writes before the watch was added are treated as happening now.
void WriteTimes::begin() {
    will_begin_ = false;
    if (!inotify_) {
        inotify_.reset(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
        listen();
    }
    for (auto& [slot, file] : files_) {
        if (inotify_ && file.id < 0 && !file.path.empty()) {
            const auto add = [fd = inotify_.get(), directory = file.path.substr(0, file.path.rfind('/'))](pid_t) {
                return ::inotify_add_watch(fd, directory.c_str(), IN_MODIFY | IN_MOVED_TO);
            };
            file.id = os::bounded_read(::getpid(), add).value_or(-1);
            file.written_at = file.id < 0 ? std::nullopt : std::optional(os::now());
        }
    }
}

// Waits for the next write. After each write, events are left unread for kReadPause. Writes during that pause get the
// time of the first write, since they are usually the rest of the same message.
void WriteTimes::listen() {
    paused_at_.reset();
    if (!inotify_) {
        return;
    }
    watch_ = loop_.watch_readable(inotify_.get(), [this] {
        paused_at_ = os::now();
        read(*paused_at_);
        pause_.start(kReadPause, [this] {
            read(paused_at_.value_or(os::now()));
            listen();
        });
        watch_.reset();
    });
}

void WriteTimes::read(Instant at) {
    std::array<char, 16384> bytes{};
    for (ssize_t size = 0; inotify_ && (size = ::read(inotify_.get(), bytes.data(), bytes.size())) > 0;) {
        inotify_event event{};
        for (const char* next = bytes.data(); next < bytes.data() + size; next += sizeof event + event.len) {
            std::memcpy(&event, next, sizeof event);
            const std::string_view name = event.len == 0 ? "" : next + sizeof event;
            for (auto& [slot, file] : files_) {
                const bool is_lost = (event.mask & IN_Q_OVERFLOW) != 0 && file.id >= 0;
                if (is_lost || (file.id == event.wd && file.path.ends_with(name) && !name.empty())) {
                    file.written_at = at;
                }
            }
        }
    }
}

std::optional<Duration> WriteTimes::age(int slot) {
    read(paused_at_.value_or(os::now()));
    const std::optional<Instant> at = files_[slot].written_at;
    return at ? std::optional(os::now() - *at) : std::nullopt;
}

}  // namespace ddl::run
