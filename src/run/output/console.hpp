// The launcher's own lines: "ddlaunch[host]: 18:05:21 text" on stderr, and all of them with date, level, node and round
// in launcher.log, where the job has a log directory.
//
// Owned by run::launch and handed to run::Driver. Each text is one write() if stderr takes it (up to PIPE_BUF), so
// lines of several processes don't mix. Workers' output does not come through here (log_pump.hpp). Never blocks
// (console_output.hpp). A closed stderr is ignored: there is nobody left to tell. Whatever a text quotes, it can do
// nothing to the terminal but choose colours, and cannot look like another line.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/log_level.hpp"
#include "base/message_layout.hpp"
#include "run/output/console_output.hpp"

namespace ddl::run {

class Console {
public:
    using Write = std::function<void(std::string_view)>;  // whole lines; never blocks

    // `least`: what matters less stays away from stderr.
    Console(std::string host, LogLevel least, ConsoleOutput& output);
    ~Console();
    Console(const Console&) = delete;
    Console& operator=(const Console&) = delete;

    // Before the first line: there will be a file. What is said before begin_round() is kept for it, up to 64 KiB.
    void expect_file() {
        has_file_ = true;
    }
    [[nodiscard]] bool has_file() const {
        return has_file_;
    }
    // From now on lines name that round, and go to `file` as well. An empty one: nowhere else.
    void begin_round(std::uint64_t round, Write file);
    void end_file();

    // Gives every warning to `listener` too, beginning with those that were said before. An empty one: to nobody.
    void copy_warnings_to(std::function<void(const std::string&)> listener);

    [[nodiscard]] bool shows(LogLevel level) const {
        return level >= least_;
    }
    void say(LogLevel level, const UserMessage& message) const;
    void say(LogLevel level, std::string_view text) const {
        say(level, UserMessage{std::string(text)});
    }
    void debug(std::string_view text) const {
        say(LogLevel::kDebug, text);
    }
    void note(std::string_view text) const {
        say(LogLevel::kInfo, text);
    }
    void warn(std::string_view text) const {
        say(LogLevel::kWarning, text);
    }
    void error(std::string_view text) const {
        say(LogLevel::kError, text);
    }

    // Prints a report at any log level, in one write().
    void print(const ReportLines& report) const;

private:
    class Log;

    [[nodiscard]] Log& log() const;

    std::string host_;
    LogLevel least_;
    ConsoleOutput& output_;
    bool has_file_ = false;
    std::function<void(const std::string&)> warning_listener_;
    mutable std::vector<std::string> early_warnings_;  // warnings that wait for a listener
    mutable std::unique_ptr<Log> log_;  // made for the first line: most launches that succeed say nothing
};

}  // namespace ddl::run
