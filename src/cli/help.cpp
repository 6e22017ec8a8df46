#include "cli/help.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "cli/option_info.hpp"
#include "cli/options.hpp"
#include "plan/flags/flag_words.hpp"

namespace ddl::cli {

namespace {

constexpr std::size_t kColumn = 39;

std::string indented(std::string_view lines) {
    std::string text;
    for (const std::string_view line : split(lines, '\n')) {
        text += concat({"  ", line, "\n"});
    }
    return text;
}

std::string two_columns(std::string_view left, std::string_view right) {
    std::string line = concat({"  ", left, "  "});
    line.resize(std::max(line.size(), kColumn), ' ');
    return concat({line, right, "\n"});
}

std::string option_lines(std::string_view title, const std::vector<OptionInfo>& options) {
    std::string text = options.empty() ? "" : concat({"\n", title, "\n"});
    for (const OptionInfo& option : options) {
        text += option.name.empty()
                    ? two_columns(option.value, option.meaning)
                    : plan::help_line(option.letter, option.name, option.value, option.meaning, kColumn);
    }
    return text;
}

}  // namespace

std::string usage_of(const plan::SubcommandInfo& command) {
    return concat({"ddlaunch ", command.name, command.arguments.empty() ? "" : " ", command.arguments});
}

std::string help_text() {
    std::string text = concat({"Starts, supervises and restarts the workers of a distributed training job.\n\nUsage\n",
                               indented(kLaunchUsage), "\nExamples\n", indented(kLaunchExamples), "\nSubcommands\n"});
    for (const plan::SubcommandInfo& command : plan::kSubcommands) {
        text += two_columns(usage_of(command), command.meaning);
    }
    for (const OptionGroup& group : launch_options()) {
        text += option_lines(group.title, group.options);
    }
    return text +
           "\nPut these flags before the program; whatever follows it goes to the program. Defaults are in [].\n"
           "You can write _ for - in a flag's name. Durations are in seconds, or have units: 90, 500ms, 10m, 1h30m.\n"
           "Most flags can also be set by a variable: PET_<NAME> for torchrun's flags, DDL_<NAME> for the others.\n"
           "For example: PET_NNODES=2, DDL_HANG_TIMEOUT=10m. See man ddlaunch for more.\n";
}

std::string subcommand_help(std::string_view name) {
    const auto* const command = std::ranges::find(plan::kSubcommands, name, &plan::SubcommandInfo::name);
    if (command == plan::kSubcommands.end()) {
        return help_text();
    }
    return concat(
        {command->description, "\n\nUsage\n", indented(usage_of(*command)), "\nExamples\n", indented(command->examples),
         option_lines("Arguments and flags", subcommand_options(name)),
         command->takes_launch_flags ? "\nThe usual flags, such as --nnodes, work too; see ddlaunch --help.\n" : ""});
}

}  // namespace ddl::cli
