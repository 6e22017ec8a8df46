#include "commands/subcommands.hpp"

#include <unistd.h>

#include <cstdio>

#include "base/message_layout.hpp"
#include "base/text.hpp"
#include "os/terminal.hpp"
#include "plan/make_plan.hpp"

namespace ddl::commands {

int print(const std::string& text) {
    return std::fputs(text.c_str(), stdout) < 0 || std::fflush(stdout) != 0 ? 1 : 0;
}

int complain(const Error& error) {
    // If the message has several lines, only the first gets the prefix "ddlaunch: ", and the suggested fix follows the
    // last.
    const UserMessage whole = message_of(error);
    const std::vector<std::string_view> lines = split(whole.what, '\n');
    for (std::size_t index = 0; index < lines.size(); ++index) {
        const UserMessage line{.what = std::string(lines[index]),
                               .remedy = index + 1 == lines.size() ? whole.remedy : ""};
        const LogLevel level = index == 0 ? LogLevel::kError : LogLevel::kInfo;
        std::fputs(render(index == 0 ? "ddlaunch: " : "", level, line, os::style_of(STDERR_FILENO), false).c_str(),
                   stderr);
    }
    return plan::kUsageError;
}

}  // namespace ddl::commands
