#include "cli/help.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "base/message_layout.hpp"
#include "base/text.hpp"
#include "cli/flag_details.hpp"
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

// Where a word is too wide for its row, a list of choices breaks behind a bar, and another word is indented less.
std::string wrapped_help_line(std::string_view line, std::size_t columns, std::size_t indent) {
    const std::string rows = wrap_words(line, columns, indent);
    std::string text;
    for (const std::string_view whole : split(rows, '\n')) {
        std::string row(whole);
        while (row.size() > columns && row.find('|') < columns) {
            const std::size_t end = row.rfind('|', columns - 1) + 1;
            text += row.substr(0, end) + "\n";
            row.replace(0, end, std::min(indent, columns / 2), ' ');
        }
        const std::size_t excess = row.size() - std::min(row.size(), columns);
        text += row.substr(std::min(excess, row.find_first_not_of(' '))) + "\n";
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
           "For example: PET_NNODES=2, DDL_HANG_TIMEOUT=10m.\n"
           "Run ddlaunch help FLAG for a flag's details and variable, or man ddlaunch for those of all flags.\n";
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

std::string flag_help(plan::Flag flag) {
    constexpr std::size_t kParagraphWidth = 80;
    const OptionInfo option = option_info(flag);
    const std::string_view line = option.meaning;
    const std::size_t bracket = line.ends_with(']') ? line.rfind(" [") : std::string_view::npos;
    std::string text = concat({option.usage(), "\n  ", line.substr(0, bracket), "\n"});
    if (bracket != std::string_view::npos) {
        text += concat({"  Default: ", line.substr(0, line.size() - 1).substr(bracket + 2), "\n"});
    }
    if (!option.variable.empty()) {
        text += concat({"  Variable: ", option.variable, "\n"});
    }
    const std::string_view paragraph = paragraph_of(option.name);
    return paragraph.empty() ? text : concat({text, "\n", wrap_words(paragraph, kParagraphWidth, 0), "\n"});
}

std::string fit_help(const std::string& help, std::size_t columns, std::string_view columns_variable) {
    if (columns == 0) {
        return help;
    }
    if (const std::int64_t wanted = parse_integer(columns_variable).value_or(0); wanted > 0) {
        columns = static_cast<std::size_t>(wanted);
    }
    constexpr std::size_t kNarrowIndent = 10;
    std::size_t meaning_indent = kNarrowIndent;
    std::string text;
    std::string line;
    for (const std::string_view next : split(std::string_view(help).substr(0, help.rfind('\n')), '\n')) {
        line += next;
        // Lines of prose and usage lines both start in the first column. Only a usage line begins with a dash or ends
        // with a bracket.
        const bool is_prose = !line.starts_with(' ') && !line.starts_with('-') && !line.ends_with(']');
        if (line.size() > columns && is_prose && line.back() != '.') {
            line += ' ';  // the sentence goes on in the next line
            continue;
        }
        // Two spaces set a meaning apart from its flag. It moves below the flag if it begins too far to the right.
        const std::size_t margin = std::min(line.find_first_not_of(' '), line.size());
        const std::size_t gap = line.find("  ", margin);
        const std::size_t meaning = line.find_first_not_of(' ', gap);
        if (meaning <= columns / 2) {
            meaning_indent = meaning > gap + 2 ? meaning : meaning_indent;
            text += wrapped_help_line(line, columns, meaning);
        } else if (meaning == std::string::npos || line.size() <= columns) {
            text += wrapped_help_line(line, columns, margin == 0 ? 0 : margin + 4);
        } else {
            text += wrapped_help_line(line.substr(0, gap), columns, margin + 2);
            text += wrapped_help_line(std::string(meaning_indent, ' ') + line.substr(meaning), columns, meaning_indent);
        }
        line.clear();
    }
    return text + line;
}

}  // namespace ddl::cli
