#include "cli/completion.hpp"

#include <algorithm>
#include <span>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "cli/option_info.hpp"
#include "cli/options.hpp"
#include "plan/quoted.hpp"
#include "plan/shell_words.hpp"
#include "plan/subcommand_table.hpp"
#include "plan/typed_text.hpp"

namespace ddl::cli {

namespace {

// The flags of one subcommand, or the flags for launching a job. The latter set is named "launch".
struct FlagSet {
    std::string_view name;
    std::vector<OptionInfo> flags;
};

struct Completions {
    std::string_view program;
    std::span<const plan::SubcommandInfo> subcommands;
    std::vector<FlagSet> sets;  // The first set holds the flags for launching a job.
};

Completions completions_of(CalledAs called_as) {
    Completions all{"torchrun", {}, {{"launch", {}}}};
    for (const OptionGroup& group : launch_options()) {
        all.sets[0].flags.insert(all.sets[0].flags.end(), group.options.begin(), group.options.end());
    }
    if (called_as == CalledAs::kDdlaunch) {
        all.program = "ddlaunch";
        all.subcommands = plan::kSubcommands;
    }
    for (const plan::SubcommandInfo& command : all.subcommands) {
        if (!command.takes_launch_flags) {
            std::vector<OptionInfo> flags = subcommand_options(command.name);
            std::erase_if(flags, [](const OptionInfo& option) { return option.name.empty(); });
            if (command.name == "help") {  // It explains the flags of a launch, which take no value here.
                for (const OptionInfo& flag : all.sets[0].flags) {
                    flags.push_back({flag.letter, flag.name, "", flag.meaning, ""});
                }
            } else {
                flags.push_back(option_info(plan::Flag::kHelp));
            }
            all.sets.push_back({command.name, std::move(flags)});
        }
    }
    return all;
}

std::string subcommand_names(const Completions& all) {
    std::vector<std::string> names;
    for (const plan::SubcommandInfo& command : all.subcommands) {
        names.emplace_back(command.name);
    }
    return join(names, " ");
}

std::string snapshot_verbs() {
    return join({plan::kSnapshotVerbs.begin(), plan::kSnapshotVerbs.end()}, " ");
}

std::string set_names(const Completions& all) {
    std::vector<std::string> names;
    for (const FlagSet& set : all.sets) {
        names.emplace_back(set.name);
    }
    return join(names, " ");
}

// How a shell is told to complete each kind of value.
struct ValueActions {
    std::string_view file;
    std::string_view directory;
    std::string_view host;
    std::string_view before_choices;
    std::string_view after_choices;
};

std::string value_action(const OptionInfo& flag, const ValueActions& actions) {
    if (flag.value == "FILE" || flag.value == "PATH" || flag.value == "COMMAND") {
        return std::string(actions.file);
    }
    if (flag.value == "DIR" || flag.value.starts_with("HOST")) {
        return std::string(flag.value == "DIR" ? actions.directory : actions.host);
    }
    std::vector<std::string> choices;
    for (const std::string_view part : split(split(flag.value, ' ').front(), '|')) {
        if (plan::lower_case(part) == part) {
            choices.emplace_back(part);
        }
    }
    return concat({actions.before_choices, join(choices, " "), actions.after_choices});
}

std::vector<std::string> spellings_of(const OptionInfo& flag) {
    std::vector<std::string> spellings = {concat({"--", flag.name})};
    if (flag.letter != '\0') {
        spellings.push_back({'-', flag.letter});
    }
    return spellings;
}

// Returns `script` with each placeholder from %0 to %9 replaced by the element of `parts` with that index.
std::string filled_script(std::string_view script, const std::vector<std::string_view>& parts) {
    std::string text;
    for (std::size_t i = 0; i < script.size(); ++i) {
        const auto index = script[i] == '%' ? parse_integer(script.substr(i + 1, 1)) : std::nullopt;
        text += index ? parts.at(static_cast<std::size_t>(*index)) : script.substr(i, 1);
        i += index ? 1 : 0;
    }
    return text;
}

constexpr std::string_view kBashScript = R"script(# Completion of %0 for bash.

# Sets "action" to compgen's arguments for the value of flag $2 in set $1. Fails if the flag takes no value.
_%0_value() {
    case "$1:${2//_/-}" in
%3        *) return 1 ;;
    esac
}

_%0() {
    local line=${COMP_LINE:0:COMP_POINT} words=() word i
    # bash splits words at = and :, so join them again.
    for word in "${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
        if [[ ${#words[@]} == 0 || $line == [[:space:]]* ]]; then words+=(""); fi
        words[-1]+=$word
        line=${line#*"$word"}
    done
    local last=$((${#words[@]} - 1)) first=1 given=0 set=launch action=() subcommands='%1'
    if ((last > 1)) && [[ " $subcommands " == *" ${words[1]} "* ]]; then
        first=2
        if [[ ' %2 ' == *" ${words[1]} "* ]]; then set=${words[1]}; fi
    fi
    for ((i = first; i < last; i++)); do
        if _%0_value "$set" "${words[i]}"; then
            ((++i))
        elif [[ $set == launch && (${words[i]} != -* || ${words[i]} == --) ]]; then
            compopt -o default # the rest belongs to the program
            return
        elif [[ ${words[i]} != -* ]]; then
            ((++given))
        fi
    done
    local typed=$2
    if ((i == last)); then
        case "$set:${words[last]}" in
            "$set":--*=*) _%0_value "$set" "${words[last]%%=*}" || return ;;
%4            help:*) action=(-W "$subcommands") ;;
            snapshots:*) action=(-f); ((given)) || action=(-W '%5') ;;
            *) action=(-f); ((last > 1)) || action+=(-W "$subcommands") ;;
        esac
    fi
    if [[ ${action[*]} == -f ]]; then
        compopt -o default
        return
    fi
    if [[ ${action[0]} == -[fd] ]]; then compopt -o filenames; fi
    if [[ $typed == --* ]]; then typed=${typed//_/-}; fi
    mapfile -t COMPREPLY < <(compgen "${action[@]}" -- "$typed")
}

complete -F _%0 %0
)script";

std::string bash_script(const Completions& all) {
    std::string values;
    std::string lists;
    for (const FlagSet& set : all.sets) {
        std::vector<std::string> names;
        for (const OptionInfo& flag : set.flags) {
            names.push_back(concat({"--", flag.name}));
            if (!flag.value.empty()) {
                values +=
                    concat({"        ", set.name, ":", join(spellings_of(flag), concat({" | ", set.name, ":"})),
                            ") action=(", value_action(flag, {"-f", "-d", "-A hostname", "-W '", "'"}), ") ;;\n"});
            }
        }
        lists += concat({"            ", set.name, ":-*) action=(-W '", join(names, " "), "') ;;\n"});
    }
    return filled_script(kBashScript,
                         {all.program, subcommand_names(all), set_names(all), values, lists, snapshot_verbs()});
}

constexpr std::string_view kZshScript = R"script(#compdef %0

_%0_subcommands() {
    _describe subcommand subcommands
}

_%0() {
    local -a flags subcommands=(
%3    )
    local set=launch program=_files
    if ((CURRENT == 2)); then
        program='{_%0_subcommands; _files}'
    elif [[ ' %1 ' == *" $words[2] "* ]]; then
        [[ ' %2 ' == *" $words[2] "* ]] && set=$words[2]
        shift words
        ((CURRENT--))
    fi
    case $set in
%4    esac
    case $set in
        launch) _arguments -S : $flags "(-)1:program:$program" '*:argument:_files' ;;
        help) _arguments : $flags '1:subcommand:_%0_subcommands' ;;
        snapshots) _arguments -S : $flags '1:verb:(%5)' '*:argument:_files' ;;
        *) _arguments -S : $flags '*:argument:_files' ;;
    esac
}

if [[ $zsh_eval_context[-1] == loadautofunc ]]; then
    _%0 "$@"
else
    compdef _%0 %0
fi
)script";

std::string zsh_escaped(std::string_view text) {
    std::string escaped;
    for (const char c : text) {
        escaped += std::string_view("[]:\\$`").find(c) == std::string_view::npos ? "" : "\\";
        escaped += c;
    }
    return escaped;
}

std::string zsh_flag(const OptionInfo& flag) {
    const std::string action = value_action(flag, {"_files", "_files -/", "_hosts", "(", ")"});
    const std::string value = flag.value.empty() ? "" : concat({":", zsh_escaped(flag.value), ":", action});
    const auto line = [&flag, &value](std::string_view mark, std::string_view spelling) {
        const std::string_view joint = spelling.starts_with("--") ? "=" : "+";
        const std::string spec =
            concat({mark, spelling, value.empty() ? "" : joint, "[", zsh_escaped(flag.meaning), "]", value});
        return concat({"            ", plan::shell_word(spec), "\n"});
    };
    std::string text;
    for (const std::string& spelling : spellings_of(flag)) {
        text += line("*", spelling);
    }
    // zsh recognizes the spelling with underscores, but does not offer it as a completion.
    std::string underscored = flag.name;
    std::ranges::replace(underscored, '-', '_');
    return underscored == flag.name ? text : text + line("!*", concat({"--", underscored}));
}

std::string zsh_script(const Completions& all) {
    std::string described;
    for (const plan::SubcommandInfo& command : all.subcommands) {
        described += concat({"        ", plan::shell_word(concat({command.name, ":", command.meaning})), "\n"});
    }
    std::string sets;
    for (const FlagSet& set : all.sets) {
        sets += concat({"        ", set.name, ") flags=(\n"});
        for (const OptionInfo& flag : set.flags) {
            sets += zsh_flag(flag);
        }
        sets += "        ) ;;\n";
    }
    return filled_script(kZshScript,
                         {all.program, subcommand_names(all), set_names(all), described, sets, snapshot_verbs()});
}

constexpr std::string_view kFishScript = R"script(# Completion of %0 for fish.

# Whether the flags of this set apply at the cursor.
function __%0_takes -a wanted
    set -l words (commandline -opc)
    set -e words[1]
    if contains -- "$words[1]" %2
        test $words[1] = $wanted
        return
    end
    contains -- "$words[1]" %1; and set -e words[1]
    while set -q words[1]
        string match -qr -- '^-(?!-$)' $words[1]; or return 1 # the rest belongs to the program
        contains -- (string replace -a -- _ - $words[1]) %3; and set -e words[2]
        set -e words[1]
    end
    test $wanted = launch
end

function __%0_wants_subcommand
    set -l words (commandline -opc)
    contains -- "$words[2..-1]" '' help
end

complete -c %0 -n '__%0_takes snapshots; and not __fish_seen_subcommand_from %5' -fa '%5'
%4)script";

std::string fish_script(const Completions& all) {
    constexpr ValueActions kActions = {" -r", " -xa '(__fish_complete_directories)'", " -xa '(__fish_print_hostnames)'",
                                       " -xa '", "'"};
    const std::string start = concat({"complete -c ", all.program, " -n '__", all.program});
    std::string rules;
    for (const plan::SubcommandInfo& command : all.subcommands) {
        rules += concat({start, "_wants_subcommand' -a ", command.name, " -d ",
                         plan::shell_word(std::string(command.meaning)), "\n"});
    }
    for (const FlagSet& set : all.sets) {
        for (const OptionInfo& flag : set.flags) {
            rules += concat({start, "_takes ", set.name, "' -l ", flag.name,
                             flag.letter == '\0' ? "" : std::string(" -s ") + flag.letter,
                             flag.value.empty() ? "" : value_action(flag, kActions), " -d ",
                             plan::shell_word(flag.meaning), "\n"});
        }
    }
    std::vector<std::string> with_value;
    for (const OptionInfo& flag : all.sets.front().flags) {
        if (!flag.value.empty()) {
            with_value.push_back(join(spellings_of(flag), " "));
        }
    }
    return filled_script(kFishScript, {all.program, subcommand_names(all), set_names(all), join(with_value, " "), rules,
                                       snapshot_verbs()});
}

// Returns the completion script for tcsh, a shell that torchrun supports too. A tcsh rule sees only the words next to
// the cursor, so this script completes the flags for launching a job, and no subcommands.
std::string tcsh_script(const Completions& all) {
    std::string rules;
    std::vector<std::string> names;
    for (const OptionInfo& flag : all.sets.front().flags) {
        names.push_back(flag.name);
        if (!flag.value.empty()) {
            rules += concat({"    'n/--", flag.name, "/", value_action(flag, {"f", "d", "n", "(", ")"}), "/' \\\n"});
        }
    }
    return concat({"complete ", all.program, " \\\n", rules, "    'c/--/(", join(names, " "), ")/'\n"});
}

}  // namespace

Result<std::string> completion_script(std::string_view shell, CalledAs called_as) {
    for (const auto& [name, script] :
         {std::pair{"bash", &bash_script}, {"zsh", &zsh_script}, {"fish", &fish_script}, {"tcsh", &tcsh_script}}) {
        if (shell == name) {
            return script(completions_of(called_as));
        }
    }
    return fail("--print-completion: " + plan::quoted(shell) + " is not one of bash, zsh, fish, tcsh");
}

}  // namespace ddl::cli
