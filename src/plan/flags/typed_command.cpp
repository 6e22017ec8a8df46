#include "plan/flags/typed_command.hpp"

#include "base/secrets.hpp"
#include "plan/flags/typed_variables.hpp"
#include "plan/shell_words.hpp"

namespace ddl::plan {

std::string typed_again(const Requested& typed) {
    if (!typed.command_line.empty()) {
        const Result<std::vector<std::string>> words = shell_split(typed.command_line);
        return words ? command_line(without_secrets(*words)) : "ddlaunch ...";
    }
    std::vector<std::string> words = {"ddlaunch"};
    for (const FlagInfo& entry : flag_table()) {
        if (typed.is_typed(entry.flag)) {
            const std::string name = spelling(entry.flag);
            words.push_back(entry.takes_value() ? name + "=" + typed.text(entry.flag) : name);
        }
    }
    for (const Variable& variable : typed.inherited) {
        if (variable.source == kTypedVariable) {
            words.insert(words.end(), {spelling(Flag::kEnv), variable.name + "=" + variable.value});
        }
    }
    if (typed.program.size() > 1 && typed.program[1] == "--") {  // parsing would otherwise drop the program's own "--"
        words.emplace_back("--");
    }
    words.insert(words.end(), typed.program.begin(), typed.program.end());
    return command_line(without_secrets(words));
}

// If the user typed another launcher's command (`command_line` is set), --resume cannot be inserted into it. The
// environment variable for --resume is put in front of that command instead.
TypedCommand typed_around_resume(Requested typed) {
    typed.unset(Flag::kResume);
    const std::string line = typed_again(typed);
    if (!typed.command_line.empty()) {
        return {variable_name(Flag::kResume) + "=", line};
    }
    return {.after_resume = line.substr(line.find(' ') + 1)};
}

}  // namespace ddl::plan
