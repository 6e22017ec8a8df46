#include "cli/reference.hpp"

#include <algorithm>
#include <cctype>
#include <cstdint>
#include <iterator>
#include <span>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "cli/flag_details.hpp"
#include "cli/help.hpp"
#include "cli/option_info.hpp"
#include "cli/options.hpp"
#include "plan/flags/compatibility.hpp"
#include "plan/rendezvous/rdzv_conf.hpp"

namespace ddl::cli {

namespace {

enum class Format : std::uint8_t { kMarkdown, kManPage };

struct Definition {
    std::string term;
    std::string meaning;
    bool is_rare = false;  // The Markdown leaves such a definition out.
    // Only the man page shows a flag's variable and paragraph.
    std::string variable = {};
    std::string_view paragraph = {};
};

struct Section {
    std::string title;
    bool nested = false;
    // The section's body. It consists of paragraphs and of list items that begin with "- ". Code is in backticks.
    std::string text = {};
    // The heading of the first column in the table of `definitions`, such as "Flag".
    std::string_view term_kind = {};
    std::vector<Definition> definitions = {};
};

constexpr std::string_view kSyntaxRules =
    R"(- Put ddlaunch's flags before the program. They end at the first other argument, or after `--`.
- Write `--flag VALUE` or `--flag=VALUE`, with dashes or underscores in the name.
- A duration is in seconds, or has the units `ms`, `s`, `m`, `h` and `d`: `90`, `500ms`, `1h30m`.
- The command line overrides variables, and variables override the config file. `--dry-run` shows where each value comes from.
- An unknown or contradictory flag gives exit code 2. A flag that has no effect gives a note.)";

constexpr std::string_view kMoreSyntaxRules = R"(
- Most flags can be shortened to an unambiguous prefix. Abbreviations that work in torchrun work here too.
- Quote shell variables, as in `--nnodes="$N"`. If an unquoted one is empty, its flag takes the next word as its value.
- Another launcher's command can follow `ddlaunch`. After its name, spell ddlaunch's flags in full.)";

constexpr std::string_view kConfigRules =
    R"(`--config FILE` or `DDL_CONFIG` names a file of flags. An empty `--config=` overrides the variable.

- Each line is `flag: value`, such as `max-restarts: 3/1h`. Use the flag's full name, in any letter case.
- Switches take `yes` or `no`.
- `#` starts a comment at the beginning of a line or after a space, except inside quotes.
- `env: NAME=VALUE` sets a variable for the workers, unless your shell sets it, and may be repeated. Quotes go after the `=`.)";

constexpr std::string_view kMoreConfigRules = R"(
- In a path and in `env:`, a leading `~/` means your home folder, and `$NAME` or `${NAME}` a variable of your shell, if that variable is set. In `env:`, single quotes keep the text as it is. `env:` also takes `${ddlaunch.NAME}`.
- An unknown name, a repeated name or a bad value gives exit code 2, with the file and line.
- Variables that ddlaunch sets, such as `RANK`, cannot be overridden. `--env` rejects them, and `env:` prints a note.
- With `--hostfile`, the hosts need no copy of the file.
- `deepspeed` and `accelerate launch` read the file only with an explicit `--config`. Their own settings override it.)";

constexpr std::string_view kEnvironmentRules =
    "Workers inherit your environment, with these changes. In arguments and in the values of variables, "
    "`${ddlaunch.NAME}` stands for one of those from `RANK` to `TORCHELASTIC_ERROR_FILE`.";

constexpr std::string_view kCompletionSetup =
    "The packages install the man page and completion for bash, zsh and fish under `share/` in their prefix. "
    "If your shell does not look there, add its line to its startup file. In zsh, run `compinit` first.";

std::vector<Definition> definitions_of(const std::vector<OptionInfo>& options) {
    std::vector<Definition> definitions;
    for (const OptionInfo& option : options) {
        definitions.push_back({option.usage(), option.meaning, false, option.variable, paragraph_of(option.name)});
    }
    return definitions;
}

std::vector<Definition> definitions_of(std::span<const plan::VariableNote> variables) {
    std::vector<Definition> definitions;
    for (const plan::VariableNote& variable : variables) {
        definitions.push_back({std::string(variable.name), std::string(variable.meaning), variable.is_rare});
    }
    return definitions;
}

Section rdzv_conf_section() {
    Section section{"Keys of --rdzv-conf", false, "", "Key"};
    std::vector<std::string> ignored;
    for (const plan::RdzvConfKey& key : plan::rdzv_conf_keys()) {
        if (key.used) {
            section.definitions.push_back({std::string(key.name), std::string(key.meaning), key.is_rare});
        } else {
            ignored.emplace_back(key.name);
        }
    }
    section.text = concat({"ddlaunch accepts and ignores `", join(ignored, "`, `"), "`."});
    return section;
}

Section subcommand_section(const plan::SubcommandInfo& command) {
    Section section{concat({"ddlaunch ", command.name}), true, std::string(command.description), "Argument"};
    if (command.takes_launch_flags) {
        section.text += "\nIt accepts the usual flags, such as `--nnodes`.";
    } else {
        section.definitions = definitions_of(subcommand_options(command.name));
    }
    return section;
}

// The man page has a section for each subcommand. The Markdown has one table for all of them.
std::vector<Section> subcommand_sections(Format format) {
    std::vector<Section> sections = {
        {"Subcommands", false, "`ddlaunch help SUBCOMMAND` shows the arguments and examples.", "Subcommand"}};
    for (const plan::SubcommandInfo& command : plan::kSubcommands) {
        if (format == Format::kManPage) {
            sections.push_back(subcommand_section(command));
        } else {
            sections.front().definitions.push_back({std::string(command.name), std::string(command.meaning)});
        }
    }
    return sections;
}

constexpr std::string_view kFlagRules =
    "Defaults are in square brackets. Most flags can also be set by a variable, such as `PET_NNODES` for torchrun's "
    "flags and `DDL_HANG_TIMEOUT` for the others. `ddlaunch help FLAG` names the variable, and explains the "
    "intricate flags.";

constexpr std::string_view kFlagTerms =
    "\n\nA round is one run of the workers, from a start or restart to their end. An agent is the ddlaunch process of "
    "a node, the coordinator is the agent that forms the rounds, and a spare is a node that waits to be used.";

std::vector<Section> reference_sections(Format format) {
    const bool is_man_page = format == Format::kManPage;
    std::vector<Section> sections = {{"Syntax", false, concat({kSyntaxRules, is_man_page ? kMoreSyntaxRules : ""})},
                                     {"Flags", false, concat({kFlagRules, is_man_page ? kFlagTerms : ""})}};
    for (const OptionGroup& group : launch_options()) {
        sections.push_back({std::string(group.title), true, "", "Flag", definitions_of(group.options)});
    }
    sections.push_back(rdzv_conf_section());
    sections.push_back({"Config files", false, concat({kConfigRules, is_man_page ? kMoreConfigRules : ""})});
    std::ranges::move(subcommand_sections(format), std::back_inserter(sections));
    sections.push_back({"Worker environment", false, std::string(kEnvironmentRules), "Variable",
                        definitions_of(plan::variables_set())});
    sections.push_back({"Variables read", false, "", "Variable", definitions_of(plan::variables_read())});
    if (is_man_page) {
        sections.push_back({"Shell completion",
                            false,
                            std::string(kCompletionSetup),
                            "Shell",
                            {{"bash", "`source <(ddlaunch --print-completion bash)`"},
                             {"zsh", "`source <(ddlaunch --print-completion zsh)`"},
                             {"fish", "`ddlaunch --print-completion fish | source`"}}});
    }
    return sections;
}

std::string markdown_cell(std::string_view text) {
    std::string cell = "| ";
    bool in_code = false;
    for (const char c : text) {
        in_code = in_code != (c == '`');
        cell += c == '|' || (!in_code && std::string_view("*$<").find(c) != std::string_view::npos) ? "\\" : "";
        cell += c;
    }
    return cell + " ";
}

std::string markdown_table(const Section& section) {
    std::string text = concat({"\n| ", section.term_kind, " | Meaning |\n|---|---|\n"});
    for (const Definition& one : section.definitions) {
        if (!one.is_rare) {
            text += concat({markdown_cell(concat({"`", one.term, "`"})), markdown_cell(one.meaning), "|\n"});
        }
    }
    return text;
}

// Converts one line of text to roff for the man page. Code in backticks becomes bold. Characters such as - and ~ are
// escaped, so that roff prints them as the user must type them instead of in a typographic form.
std::string roff_line(std::string_view text) {
    std::string line = text.starts_with('.') ? "\\&" : "";
    bool in_code = false;
    for (const char c : text) {
        switch (c) {
            case '`':
                in_code = !in_code;
                line += in_code ? "\\fB" : "\\fR";
                break;
            case '\\':
                line += "\\e";
                break;
            case '-':
                line += "\\-";
                break;
            case '\'':
                line += "\\(aq";
                break;
            case '~':
                line += "\\(ti";
                break;
            case '|':
                line += "|\\:";
                break;
            default:
                line += c;
        }
    }
    return line + "\n";
}

std::string roff_commands(std::string_view commands) {
    std::string text;
    for (const std::string_view line : split(commands, '\n')) {
        const std::vector<std::string_view> parts = split(line, '#');
        text += parts.size() > 1 ? concat({".TP\n", roff_line(concat({trim(parts[1]), ":"}))}) : ".PP\n";
        text += roff_line(trim(parts[0]));
    }
    return text;
}

std::string roff_section(const Section& section) {
    std::string capitals = section.title;
    // Convert the title to upper case only up to the first dash, so that a flag's name in it keeps its case.
    for (std::size_t i = 0; i < capitals.size() && capitals[i] != '-'; ++i) {
        capitals[i] = static_cast<char>(std::toupper(static_cast<unsigned char>(capitals[i])));
    }
    std::string text = section.nested ? ".SS " + roff_line(section.title) : ".SH " + roff_line(capitals);
    for (const std::string_view line : split(section.text, '\n')) {
        if (line.starts_with("- ")) {
            text += concat({".IP \\(bu 2\n", roff_line(line.substr(2))});
        } else if (!section.text.empty()) {
            text += line.empty() ? ".PP\n" : roff_line(line);
        }
    }
    for (const Definition& one : section.definitions) {
        const std::string variable = one.variable.empty() ? "" : concat({" (", one.variable, ")"});
        text += concat({".TP\n", roff_line(concat({"`", one.term, "`", variable})), roff_line(one.meaning)});
        text += one.paragraph.empty() ? "" : ".IP\n" + roff_line(one.paragraph);
    }
    return text;
}

}  // namespace

std::string markdown_reference() {
    std::string text = R"(# Command-line reference

[Flags](#flags) · [Config files](#config-files) · [Subcommands](#subcommands) · [Variables](#worker-environment)

This page is generated by `ddlaunch help --markdown`. `man ddlaunch` adds the rarer rules, keys and variables, and the
setup of shell completion. The quickstart defines [terms](../guide/quickstart.md#terms) such as round and spare.
)";
    for (const Section& section : reference_sections(Format::kMarkdown)) {
        text += concat({section.nested ? "\n### " : "\n## ", section.title, "\n"});
        text += section.text.empty() ? "" : concat({"\n", section.text, "\n"});
        text += section.definitions.empty() ? "" : markdown_table(section);
    }
    return text;
}

std::string man_page() {
    std::string text = concat({".TH DDLAUNCH 1 \"\" \"ddlaunch " DDLAUNCH_VERSION "\"\n.nh\n.ad l\n.SH NAME\n"
                               "ddlaunch \\- start, supervise and restart the workers of a distributed training job\n"
                               ".SH SYNOPSIS\n",
                               roff_commands(kLaunchUsage), ".PP\n"});
    for (const plan::SubcommandInfo& command : plan::kSubcommands) {
        text += concat({roff_line(usage_of(command)), ".br\n"});
    }
    text += concat({".SH EXAMPLES\n", roff_commands(kLaunchExamples)});
    for (const Section& section : reference_sections(Format::kManPage)) {
        text += roff_section(section);
    }
    return text + roff_section({"See also", false,
                                "The manual is in `share/doc/ddlaunch` under the installation's prefix. "
                                "Its page `docs/reference/outputs.md` lists the exit codes."});
}

}  // namespace ddl::cli
