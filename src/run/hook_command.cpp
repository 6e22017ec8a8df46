#include "run/hook_command.hpp"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <utility>

#include "base/text.hpp"
#include "os/clock.hpp"

namespace ddl::run {
namespace {

// Returns the writing end.
os::Fd open_hook_pipe(os::Fd& reading_end) {
    std::array<int, 2> ends{-1, -1};
    if (::pipe2(ends.data(), O_CLOEXEC) == 0) {
        reading_end.reset(ends[0]);
    }
    return os::Fd(ends[1]);
}

}  // namespace

HookCommand::HookCommand(net::Loop& loop, const std::string& command, std::vector<std::string> environment,
                         Duration timeout, Done done)
    : done_(std::move(done)),
      deadline_(os::now() + timeout),
      failure_at_deadline_("did not finish within " + decimal(seconds(timeout)) + " s (--hook-timeout)"),
      timer_(loop) {
    if (const Result<void> started = start(command, std::move(environment))) {
        output_watch_ = loop.watch_readable(output_.get(), [this] { read_output(); });
        status_watch_ = loop.watch_readable(status_.get(), [this] { read_status(); });
    } else {
        deadline_ = os::now();
        failure_at_deadline_ = "could not be started: " + started.error().message;
    }
    timer_.start(deadline_ - os::now(), [this] { finish(failure_at_deadline_); });
}

HookCommand::~HookCommand() {
    kill();
}

// The agent reaps every child that is no worker, so an outer shell prints the exit code.
Result<void> HookCommand::start(const std::string& command, std::vector<std::string> environment) {
    const os::Fd output = open_hook_pipe(output_);
    const os::Fd status = open_hook_pipe(status_);
    if (!output || !status) {
        return fail(std::strerror(errno));
    }
    os::SpawnRequest request;
    request.arguments = {"/bin/sh", "-c", R"(/bin/sh -c "$1" >&2; echo $?)", "sh", command};
    request.environment = std::move(environment);
    request.standard_out = status.get();
    request.standard_err = output.get();
    auto shell = os::spawn(request);
    if (!shell) {
        return fail(shell.error().text());
    }
    shell_ = std::move(*shell);
    return {};
}

std::optional<pid_t> HookCommand::pid() const {
    return shell_.pid > 0 ? std::optional(shell_.pid) : std::nullopt;
}

void HookCommand::wait(int signals, const std::function<bool()>& hurry) {
    while (done_) {
        const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline_ - os::now()).count();
        std::array<pollfd, 3> fds = {{{status_watch_ ? status_.get() : -1, POLLIN, 0},
                                      {output_watch_ ? output_.get() : -1, POLLIN, 0},
                                      {signals, POLLIN, 0}}};
        ::poll(fds.data(), fds.size(), static_cast<int>(std::max<std::int64_t>(left, 0)));
        if (fds[0].revents != 0) {
            read_status();
        } else if (left <= 0) {
            finish(failure_at_deadline_);
        } else if (fds[2].revents != 0 && hurry()) {
            finish("was interrupted");
        } else {
            read_output();
        }
    }
}

void HookCommand::read_output() {
    constexpr std::size_t kPipeBytes = 65'536;
    constexpr std::size_t kTailBytes = 500;
    if (!output_watch_) {
        return;
    }
    std::string bytes(kPipeBytes, '\0');
    const ssize_t count = ::read(output_.get(), bytes.data(), bytes.size());
    if (count > 0) {
        tail_.append(bytes, 0, static_cast<std::size_t>(count));
        tail_.erase(0, tail_.size() - std::min(tail_.size(), kTailBytes));
    } else if (count == 0) {
        output_watch_.reset();
    }
}

void HookCommand::read_status() {
    std::array<char, 8> bytes{};
    const ssize_t count = ::read(status_.get(), bytes.data(), bytes.size());
    if (count >= 0) {
        const std::string code(trim({bytes.data(), static_cast<std::size_t>(count)}));
        finish(code == "0" ? "" : code.empty() ? "was killed" : "exited with code " + code);
    }
}

// With whatever it has left in the background.
void HookCommand::kill() {
    if (pid()) {
        ::kill(-shell_.pid, SIGKILL);
        shell_ = {};
    }
}

void HookCommand::finish(const std::string& failure) {
    read_output();
    kill();
    timer_.cancel();
    output_watch_.reset();
    status_watch_.reset();
    const std::string_view lines = trim(tail_);
    const std::string last = printable(lines.substr(lines.rfind('\n') + 1));
    const std::string text = failure.empty() || last.empty() ? failure : failure + ": " + last;
    std::exchange(done_, nullptr)(text);
}

}  // namespace ddl::run
