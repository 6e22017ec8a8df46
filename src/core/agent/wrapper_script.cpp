#include "core/agent/wrapper_script.hpp"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "base/text.hpp"

namespace ddl::core {
namespace {

using ShellCommand = std::vector<std::string>;

// Leaves out comments and quotation marks. A pipeline is one command.
std::vector<ShellCommand> commands_in(std::string_view script) {
    std::vector<ShellCommand> commands(1);
    std::string word;
    for (std::size_t i = 0; i <= script.size(); ++i) {
        const char letter = i < script.size() ? script[i] : '\n';
        const std::string_view pair = script.substr(i, 2);
        const bool ends_command = letter == '\n' || letter == ';' || pair == "&&" || pair == "||";
        if (letter == '#' && word.empty()) {
            i = std::min(script.find('\n', i), script.size()) - 1;
        } else if (ends_command || letter == ' ' || letter == '\t' || pair == "\\\n") {
            if (!word.empty()) {
                commands.back().push_back(std::exchange(word, ""));
            }
            commands.resize(commands.size() + (ends_command ? 1 : 0));
            i += pair == "&&" || pair == "||" || pair == "\\\n" ? 1U : 0U;
        } else if (letter != '"' && letter != '\'') {
            word += letter;
        }
    }
    return commands;
}

// Whether the command only prepares, reports or tidies up. A loop's `done` is not among these, as the loop may go on.
bool does_no_work(const ShellCommand& command) {
    constexpr auto kNames = std::to_array<std::string_view>(
        {"cd", "cp", "date", "echo", "exit", "export", "fi", "mkdir", "mv", "printf", "rm", "set", "touch", "true"});
    return command.empty() || std::ranges::count(kNames, command.front()) > 0 ||
           (command.size() == 1 && command.front().find('=') != std::string::npos);
}

std::string_view last_component(std::string_view path) {
    return path.substr(path.rfind('/') + 1);
}

}  // namespace

std::string program_name_in(std::string_view command_line) {
    std::string_view before;
    for (const std::string_view argument : split(command_line, '\0')) {
        if (std::exchange(before, argument) == "-m" || argument.ends_with(".py")) {
            return std::string(last_component(argument));
        }
    }
    return std::string(last_component(command_line.substr(0, command_line.find('\0'))));
}

bool is_last_program(std::string_view script, std::string_view program) {
    std::vector<ShellCommand> commands = commands_in(script);
    std::erase_if(commands, does_no_work);
    const auto runs_program = [program](const ShellCommand& command) {
        return std::ranges::count(command, program, last_component) > 0;
    };
    if (commands.size() <= 1 || program.empty()) {
        return commands.size() <= 1;
    }
    // A script may take its program from its own arguments.
    const auto first = std::ranges::find_if(commands, runs_program);
    return first == commands.end() ? std::ranges::count(commands.back(), "$@") > 0 : first + 1 == commands.end();
}

}  // namespace ddl::core
