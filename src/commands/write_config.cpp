// perform() of commands/subcommands.hpp: the person at the terminal, and the file.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <optional>

#include "commands/subcommands.hpp"
#include "ddlaunch/version.h"
#include "os/fd.hpp"
#include "os/write_all.hpp"
#include "plan/config/config_questions.hpp"

namespace ddl::commands {
namespace {

constexpr char kLastLine[] = "# Written by ddlaunch " DDLAUNCH_VERSION "\n";
constexpr const char* kUsualName = "ddlaunch.conf";

Result<void> check_free(const std::string& path, bool force) {
    struct stat info {};
    if (::stat(path.c_str(), &info) == 0 && !force) {
        return fail("the file " + path + " already exists; use --force to replace it, or --output FILE");
    }
    return {};
}

Result<std::vector<plan::ConfigLine>> gather(const plan::WriteConfig& wish, const plan::HostFacts& host) {
    if (wish.lines) {
        return *wish.lines;
    }
    if (::isatty(STDIN_FILENO) != 1) {
        return fail("config: needs a terminal to ask its questions; try --default, or --from accelerate");
    }
    const plan::Person person{ask_on_terminal, [](const std::string& line) {
                                  static_cast<void>(print(line + "\n"));
                              }};
    person.tell("Press Enter to accept the default in [].\n");
    return plan::ask_for_config(person, host.host_name);
}

Result<void> write_file(const std::string& path, const std::string& text, bool force) {
    const int mode = O_WRONLY | O_CREAT | O_CLOEXEC | (force ? O_TRUNC : O_EXCL);
    const os::Fd file(::open(path.c_str(), mode, 0666));
    const int error = file ? os::write_all(file.get(), text) : errno;
    return error == 0 ? Result<void>() : fail("cannot write " + path + ": " + std::strerror(error));
}

}  // namespace

std::optional<std::string> ask_on_terminal(const std::string& question) {
    if (print(question) != 0) {
        return std::nullopt;
    }
    std::string line;
    for (int byte = std::getchar(); byte != '\n'; byte = std::getchar()) {
        if (byte == EOF) {
            return std::nullopt;
        }
        line += static_cast<char>(byte);
    }
    return line;
}

int perform(const plan::WriteConfig& wish, const plan::HostFacts& host) {
    const std::string path = wish.output.empty() ? kUsualName : wish.output;
    if (const Result<void> free = check_free(path, wish.force); !free) {
        return complain(free.error());
    }
    for (const std::string& note : wish.notes) {
        std::fprintf(stderr, "ddlaunch: %s\n", note.c_str());
    }
    const auto lines = gather(wish, host);
    const Result<std::string> text = lines ? plan::config_text(*lines) : unexpected(lines.error());
    const Result<void> written = text ? write_file(path, *text + kLastLine, wish.force) : unexpected(text.error());
    return written ? print("\nWrote " + path + ".\n" + plan::how_to_use(*lines, path)) : complain(written.error());
}

}  // namespace ddl::commands
