#include "os/terminal.hpp"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/uio.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <string>
#include <string_view>

#include "os/procfs.hpp"

namespace ddl::os {
namespace {

void pass_settings_on(int ours, int model) {
    termios wanted{};
    termios real{};
    if (is_our_terminal(model) && ::tcgetattr(ours, &wanted) == 0 && ::tcgetattr(model, &real) == 0) {
        wanted.c_cflag = real.c_cflag;
        wanted.c_oflag |= real.c_oflag & OPOST;
        wanted.c_lflag = (wanted.c_lflag & ~static_cast<tcflag_t>(EXTPROC)) | (real.c_lflag & EXTPROC);
        ::tcsetattr(model, TCSANOW, &wanted);
    }
}

}  // namespace

bool is_our_terminal(int fd) {
    const pid_t group = ::tcgetpgrp(fd);
    return group == ::getpgrp() || (group > 0 && read_process(group).value_or(ProcessFacts()).parent == ::getpid());
}

TerminalSettings::TerminalSettings(int fd) : fd_(fd) {
    termios settings{};
    if (is_our_terminal(fd) && ::tcgetattr(fd, &settings) == 0) {
        settings_ = settings;
    }
}

void TerminalSettings::restore() const {
    if (settings_ && is_our_terminal(fd_)) {
        ::tcsetattr(fd_, TCSANOW, &*settings_);
    }
}

Result<CopiedTerminal> open_copied_terminal(int model) {
    CopiedTerminal terminal;
    terminal.ours = Fd(::posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC));
    char name[64];
    if (!terminal.ours || ::unlockpt(terminal.ours.get()) != 0 ||
        ::ptsname_r(terminal.ours.get(), name, sizeof name) != 0) {
        return fail(std::string("no pseudo-terminal: ") + std::strerror(errno));
    }
    terminal.theirs = Fd(::open(name, O_RDWR | O_NOCTTY | O_CLOEXEC));
    termios settings{};
    if (!terminal.theirs || ::tcgetattr(terminal.theirs.get(), &settings) != 0) {
        return fail(std::string("cannot open ") + name + ": " + std::strerror(errno));
    }
    ::tcgetattr(model, &settings);
    settings.c_oflag &= ~static_cast<tcflag_t>(OPOST);  // the real one turns "\n" into "\r\n"
    settings.c_lflag |= EXTPROC;  // in packet mode, `ours` then hears of each change of the settings
    ::tcsetattr(terminal.theirs.get(), TCSANOW, &settings);
    const int on = 1;
    ::ioctl(terminal.ours.get(), TIOCPKT, &on);
    copy_window_size(model, terminal.ours.get());
    return terminal;
}

ssize_t read_copied_terminal(int ours, int model, std::span<char> buffer) {
    if (int has_packets = 0; ::ioctl(ours, TIOCGPKT, &has_packets) != 0 || has_packets == 0) {
        return ::read(ours, buffer.data(), buffer.size());
    }
    for (;;) {
        unsigned char kind = TIOCPKT_DATA;
        const std::array<iovec, 2> parts{{{&kind, 1}, {buffer.data(), buffer.size()}}};
        if (const ssize_t count = ::readv(ours, parts.data(), parts.size()); count != 1) {
            return count > 0 ? count - 1 : count;
        }
        if ((kind & TIOCPKT_IOCTL) != 0) {
            pass_settings_on(ours, model);
        }
    }
}

// A terminal whose size nobody has set, such as that of `ssh -tt` in a script, gets no line breaks.
TerminalStyle style_of(int fd) {
    constexpr std::size_t kUnlimited = 1U << 16U;
    const auto variable = [](const char* name) {
        const char* const value = std::getenv(name);
        return std::string_view(value != nullptr ? value : "");
    };
    winsize size{};
    if (::ioctl(fd, TIOCGWINSZ, &size) != 0 || variable("TERM") == "dumb") {
        return {};
    }
    return {size.ws_col > 0 ? size.ws_col : kUnlimited, variable("NO_COLOR").empty()};
}

void copy_window_size(int from, int to) {
    winsize size{};
    if (::ioctl(from, TIOCGWINSZ, &size) == 0) {
        ::ioctl(to, TIOCSWINSZ, &size);
    }
}

}  // namespace ddl::os
