// Replaces this process by another program, for subcommands that another program carries out.
//
// Callers use exec() before ddlaunch has started anything, so nothing needs to be cleaned up. The new program inherits
// the environment.
#pragma once

#include <unistd.h>

#include <cerrno>
#include <string>
#include <vector>

namespace ddl::commands {

// Executes `command` with execvp(), which looks up a program name without a slash in PATH. Returns only if that call
// fails, and then returns errno.
[[nodiscard]] inline int exec(std::vector<std::string> command) {
    std::vector<char*> words;
    words.reserve(command.size() + 1);
    for (std::string& word : command) {
        words.push_back(word.data());
    }
    words.push_back(nullptr);
    ::execvp(words.front(), words.data());
    return errno;
}

}  // namespace ddl::commands
