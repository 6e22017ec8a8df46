// Runs a command with a time limit, and collects what it prints.
//
// It is used for hooks, debuggers, and queries to programs such as scontrol and ssh. The command gets its own session
// and no input. Its process group is killed when it exits or times out, or when the Command is destroyed.
#pragma once

#include <array>
#include <string>

#include "net/timer.hpp"
#include "os/host.hpp"
#include "run/children/children.hpp"

namespace ddl::run {

struct CommandRequest {
    std::vector<std::string> arguments;  // The first argument is the program, which is looked up in PATH.
    Duration limit{};
    std::vector<std::string> environment = os::environment();
    bool separates_stderr = false;
    // If true, the process group is not killed when the command exits by itself. For example, ssh may leave the proxy
    // of a shared connection running in its group.
    bool keeps_background = false;
};

struct CommandResult {
    std::optional<os::ExitStatus> status;  // Unset if the command timed out or was interrupted.
    bool is_interrupted = false;
    std::string out;  // The command's output. Of a long output, at least the last MiB is kept.
    std::string err;

    [[nodiscard]] bool succeeded() const {
        return status && !status->signalled && status->number == 0;
    }
};

class Command {
public:
    // Receives the result. It is called once, from the event loop or from wait(), and may destroy the Command.
    using Done = std::function<void(CommandResult)>;

    [[nodiscard]] static Result<std::unique_ptr<Command>> start(Children& children, CommandRequest request, Done done);
    // Only start() may call this constructor.
    explicit Command(net::Loop& loop) : timer_(loop) {
    }
    Command(const Command&) = delete;
    Command& operator=(const Command&) = delete;
    ~Command();

    // Returns -1 once the command has finished.
    [[nodiscard]] pid_t pid() const {
        return child_ ? child_->pid() : -1;
    }
    // Blocks until the command has finished; use it when the event loop is not running. Whenever `fd` is readable,
    // `interrupts` is called, and the command is killed if it returns true.
    void wait(int fd = -1, const std::function<bool()>& interrupts = nullptr);

private:
    struct Output {
        os::Fd pipe;
        std::string text;
        std::unique_ptr<net::Watch> watch;

        void read();
    };

    void finish(std::optional<os::ExitStatus> status, bool is_interrupted = false);

    Done done_;
    bool keeps_background_ = false;
    Instant deadline_;
    net::Timer timer_;
    std::unique_ptr<Child> child_;
    std::array<Output, 2> outputs_;
};

// Runs a command and blocks until it ends, for a process that has no event loop yet. Returns an error if the command
// could not be started.
[[nodiscard]] Result<CommandResult> run_command(CommandRequest request);
// Runs a command, blocks until it ends, and returns its output. Returns an empty string if the command fails.
[[nodiscard]] std::string answer_of(const std::vector<std::string>& arguments, Duration limit);
// Runs a command, blocks until it ends, and returns whether it has exited with 0 within the limit.
[[nodiscard]] bool succeeds(const std::vector<std::string>& arguments, Duration limit);
// Runs `program --version`, blocks until it ends, and returns the first line of output, such as "Python 3.11.2".
[[nodiscard]] std::string version_of_program(const std::string& program, Duration limit);

}  // namespace ddl::run
