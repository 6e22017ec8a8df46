#include "run/children/command.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/ioctl.h>

#include <csignal>

#include "base/text.hpp"
#include "os/clock.hpp"
#include "os/fd_pair.hpp"

namespace ddl::run {

Result<std::unique_ptr<Command>> Command::start(Children& children, CommandRequest request, Done done) {
    auto command = std::make_unique<Command>(children.loop());
    Command& self = *command;
    std::vector<os::Fd> writers(request.separates_stderr ? 2 : 1);
    for (std::size_t i = 0; i < writers.size(); ++i) {
        Result<os::Pipe> pipe = os::make_pipe();
        if (!pipe) {
            return unexpected(pipe.error());
        }
        Output& output = self.outputs_.at(i);
        output.pipe = std::move(pipe->reader);
        ::fcntl(output.pipe.get(), F_SETFL, O_NONBLOCK);
        output.watch = children.loop().watch_readable(output.pipe.get(), [&output] { output.read(); });
        writers[i] = std::move(pipe->writer);
    }
    os::SpawnRequest spawn;
    spawn.arguments = std::move(request.arguments);
    spawn.environment = std::move(request.environment);
    spawn.standard_out = writers.front().get();
    spawn.standard_err = writers.back().get();
    auto child = children.spawn(spawn, [&self](os::ExitStatus status) { self.finish(status); });
    if (!child) {
        return fail(child.error().text());
    }
    self.child_ = std::move(*child);
    self.done_ = std::move(done);
    self.keeps_background_ = request.keeps_background;
    self.deadline_ = os::now() + request.limit;
    self.timer_.start(request.limit, [&self] { self.finish(self.child_->wait({})); });
    return command;
}

Command::~Command() {
    if (child_) {
        ::killpg(pid(), SIGKILL);
    }
}

void Command::wait(int fd, const std::function<bool()>& interrupts) {
    while (child_) {
        std::array<pollfd, 4> fds = {{{fd, POLLIN, 0},
                                      {child_->exit_fd(), POLLIN, 0},
                                      {outputs_[0].pipe.get(), POLLIN, 0},
                                      {outputs_[1].pipe.get(), POLLIN, 0}}};
        ::poll(fds.data(), fds.size(), os::milliseconds_until(deadline_));
        const std::optional<os::ExitStatus> status = child_->wait({});
        const bool is_interrupted = !status && fds[0].revents != 0 && interrupts();
        if (status || is_interrupted || os::now() >= deadline_) {
            finish(status, is_interrupted);
            return;
        }
        outputs_[0].read();
        outputs_[1].read();
    }
}

// Appends everything that is in the pipe to `text`, with a single read. Old text is dropped beyond 2 MiB.
void Command::Output::read() {
    constexpr std::size_t kMaxBytes = std::size_t{1} << 20U;
    int available = 0;
    if (!pipe || ::ioctl(pipe.get(), FIONREAD, &available) != 0) {
        return;
    }
    std::string bytes(static_cast<std::size_t>(available) + 1, '\0');
    const ssize_t count = ::read(pipe.get(), bytes.data(), bytes.size());
    if (count == 0) {
        watch.reset();
        pipe.reset();
    } else if (count > 0 && text.append(bytes, 0, static_cast<std::size_t>(count)).size() > 2 * kMaxBytes) {
        text.erase(0, text.size() - kMaxBytes);
    }
}

void Command::finish(std::optional<os::ExitStatus> status, bool is_interrupted) {
    if (!status || !keeps_background_) {
        ::killpg(pid(), SIGKILL);
    }
    child_.reset();
    timer_.cancel();
    for (Output& output : outputs_) {
        output.read();
        output.watch.reset();
    }
    std::exchange(done_, nullptr)({status, is_interrupted, std::move(outputs_[0].text), std::move(outputs_[1].text)});
}

Result<CommandResult> run_command(CommandRequest request) {
    net::Loop loop;
    Children children(loop);
    CommandResult result;
    const auto command =
        Command::start(children, std::move(request), [&result](CommandResult got) { result = std::move(got); });
    if (!command) {
        return unexpected(command.error());
    }
    (*command)->wait();
    return result;
}

std::string answer_of(const std::vector<std::string>& arguments, Duration limit) {
    const Result<CommandResult> result = run_command({arguments, limit});
    return result && result->succeeded() ? result->out : "";
}

bool succeeds(const std::vector<std::string>& arguments, Duration limit) {
    const Result<CommandResult> result = run_command({arguments, limit});
    return result && result->succeeded();
}

std::string version_of_program(const std::string& program, Duration limit) {
    constexpr std::size_t kMaxVersionBytes = 120;
    const std::string text = answer_of({program, "--version"}, limit);
    return printable(trim(std::string_view(text).substr(0, std::min(text.find('\n'), kMaxVersionBytes))));
}

}  // namespace ddl::run
