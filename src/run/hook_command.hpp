// One run of a site's shell command, with a time limit. It keeps the last line that the command printed.
//
// Owned by Hooks. Destroying it kills a command that still runs. Only wait() blocks.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/timer.hpp"
#include "os/process.hpp"

namespace ddl::run {

class HookCommand {
public:
    // Called once, never from within the constructor. `failure`: "exited with code 3: its last line"; empty: none.
    using Done = std::function<void(const std::string& failure)>;

    HookCommand(net::Loop& loop, const std::string& command, std::vector<std::string> environment, Duration timeout,
                Done done);
    ~HookCommand();
    HookCommand(const HookCommand&) = delete;
    HookCommand& operator=(const HookCommand&) = delete;

    [[nodiscard]] std::optional<pid_t> pid() const;  // while it runs

    // For when the loop has stopped. `hurry` is asked when `signals` is readable; true kills the command.
    void wait(int signals, const std::function<bool()>& hurry);

private:
    [[nodiscard]] Result<void> start(const std::string& command, std::vector<std::string> environment);
    void read_output();
    void read_status();
    void kill();
    void finish(const std::string& failure);

    Done done_;
    Instant deadline_;
    std::string failure_at_deadline_;
    net::Timer timer_;
    os::Child shell_;
    os::Fd output_;
    os::Fd status_;
    std::unique_ptr<net::Watch> output_watch_;
    std::unique_ptr<net::Watch> status_watch_;
    std::string tail_;
};

}  // namespace ddl::run
