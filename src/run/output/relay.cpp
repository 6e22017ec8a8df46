#include "run/output/relay.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>

#include <array>

#include "os/kernel.hpp"
#include "os/terminal.hpp"
#include "os/write_all.hpp"

namespace ddl::run {
namespace {

constexpr int kSpoolPauseMilliseconds = 50;
using Buffer = std::array<char, 64 * 1024>;

bool has_ended(const Relay& relay) {
    if (relay.spool != nullptr) {
        return !relay.spool->has_writers() && relay.spool->unread() == 0;
    }
    pollfd ready{relay.pipe, POLLIN, 0};
    return relay.pipe < 0 || (::poll(&ready, 1, 0) > 0 && (ready.revents & POLLIN) == 0);
}

void keep_only(int source, int console) {
    if (::dup2(console, STDOUT_FILENO) < 0) {
        ::close(STDOUT_FILENO);
    }
    for (int fd = 0; fd < source; ++fd) {
        if (fd != STDOUT_FILENO) {
            ::close(fd);
        }
    }
    os::close_from(source + 1);
}

// Copies from `pipe` to `target` until EOF.
void copy_pipe(int pipe, int target) {
    ::fcntl(pipe, F_SETFL, 0);
    Buffer buffer{};
    for (;;) {
        const ssize_t count = os::read_copied_terminal(pipe, -1, buffer);
        if (count <= 0) {
            return;
        }
        static_cast<void>(os::write_all(target, {buffer.data(), static_cast<std::size_t>(count)}));
    }
}

void copy_spool(os::Spool& spool, int target) {
    Buffer buffer{};
    for (bool goes_on = true; goes_on;) {
        ::poll(nullptr, 0, kSpoolPauseMilliseconds);
        goes_on = spool.has_writers();
        while (const std::size_t size = spool.read(buffer).size) {
            static_cast<void>(os::write_all(target, {buffer.data(), size}));
        }
    }
}

}  // namespace

// The relay keeps the agent's signals blocked. A SIGTERM to all processes must not kill the relay while a writer still
// has output to deliver.
void start_relay(const Relay& relay) {
    if (has_ended(relay) || ::fork() != 0) {
        return;
    }
    ::setsid();
    ::prctl(PR_SET_NAME, "ddl-relay");
    keep_only(relay.spool != nullptr ? relay.spool->file().get() : relay.pipe, relay.log.empty() ? relay.console : -1);
    const int target =
        relay.log.empty() ? STDOUT_FILENO : ::open(relay.log.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0666);
    if (relay.spool != nullptr) {
        copy_spool(*relay.spool, target);
    } else {
        copy_pipe(relay.pipe, target);
    }
    ::_exit(0);
}

}  // namespace ddl::run
