#include "cli/arguments.hpp"

#include <algorithm>
#include <filesystem>
#include <string_view>

#include "base/message.hpp"
#include "base/text.hpp"
#include "plan/config/env_file.hpp"
#include "plan/flags/flag_words.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/flags/typed_flag.hpp"
#include "plan/pasted_text.hpp"
#include "plan/quoted.hpp"
#include "plan/schedulers/service_link.hpp"

namespace ddl::cli {

namespace {

using plan::Flag;
using plan::quoted;

// What a document made of a dash in front. No program's name begins so.
bool begins_with_long_dash(const std::string& word) {
    return !word.starts_with('-') && plan::as_typed(word).starts_with('-');
}

unexpected<Error> unknown_flag(const std::string& word) {
    if (word.starts_with("--ft-") || word.starts_with("--ft_")) {
        return fail_with_remedy(printable(word) + ": is a flag of ft_launcher",
                                "put that name in front: ddlaunch ft_launcher ...");
    }
    const std::size_t dashes = std::min(word.find_first_not_of('-'), word.size());
    return plan::no_such_flag(word, plan::nearest_flag(std::string_view(word).substr(dashes)));
}

Result<void> take_value(plan::FlagWords& line, Flag flag, const std::optional<std::string>& attached,
                        plan::Requested& requested) {
    const std::string name = plan::spelling(flag);
    Result<std::string> value = line.value_of({name, name, attached}, plan::info(flag).value);
    return value ? plan::set_typed(requested, flag, std::move(*value)) : unexpected(value.error());
}

Result<void> take_long(plan::FlagWords& line, const plan::FlagWord& word, plan::Requested& requested) {
    const std::vector<Flag> flags = plan::flags_for_name(word.name.substr(2));
    if (flags.size() == 1) {
        return take_value(line, flags.front(), word.attached, requested);
    }
    std::vector<std::string> names;
    std::transform(flags.begin(), flags.end(), std::back_inserter(names), plan::spelling);
    return flags.empty() ? unknown_flag(word.name) : plan::ambiguous_flag(word.name, names);
}

// "-m", "-r3", "-r=3", "-r 3", "-qm".
Result<void> take_letters(plan::FlagWords& line, const std::string& word, plan::Requested& requested) {
    for (std::size_t i = 1; i < word.size(); ++i) {
        const std::optional<Flag> flag = plan::flag_for_letter(word[i]);
        if (!flag) {
            return unknown_flag(word);
        }
        if (plan::info(*flag).takes_value() && i + 1 < word.size()) {
            return take_value(line, *flag, word.substr(word[i + 1] == '=' ? i + 2 : i + 1), requested);
        }
        if (Result<void> taken = take_value(line, *flag, std::nullopt, requested); !taken) {
            return taken;
        }
        if (*flag == Flag::kHelp) {
            requested.set(*flag, {"1", "-h"});
        }
    }
    return {};
}

const plan::FlagInfo* flag_of_variable(const std::string& name) {
    for (const plan::FlagInfo& entry : plan::flag_table()) {
        if (plan::variable_name(entry.flag) == name) {
            return &entry;
        }
    }
    return nullptr;
}

}  // namespace

bool is_executable_file(const std::string& path) {
    using std::filesystem::perms;
    std::error_code ignored;
    const std::filesystem::file_status status = std::filesystem::status(path, ignored);
    return std::filesystem::is_regular_file(status) && (status.permissions() & perms::owner_exec) != perms::none;
}

Result<plan::Requested> read_arguments(const std::vector<std::string>& words, plan::Requested requested,
                                       const FurtherFlags& further) {
    plan::FlagWords line(words, plan::FlagWords::Syntax::kArgparse, is_executable_file);
    const Result<void> read = line.read([&line, &requested, &further](const plan::FlagWord& word) -> Result<void> {
        const Result<bool> taken = further && word.is_long() ? further(line, word) : false;
        if (!taken || *taken) {
            return taken ? Result<void>() : unexpected(taken.error());
        }
        return word.is_long() ? take_long(line, word, requested) : take_letters(line, word.text, requested);
    });
    if (!read) {
        return unexpected(read.error());
    }
    requested.lost_value = requested.lost_value ? requested.lost_value : line.lost_value();
    requested.program = line.rest();
    requested.separator = line.has_separator_behind_program() ? 1 : 0;
    const std::size_t first = words.size() - requested.program.size();
    if (first < words.size() && begins_with_long_dash(words[first]) && (first == 0 || words[first - 1] != "--")) {
        return unknown_flag(words[first]);
    }
    return requested;
}

std::vector<std::pair<std::string, std::string>> take_assignments(std::vector<std::string>& words) {
    const auto is_assignment = [](const std::string& word) {
        const std::size_t equals = word.find('=');
        const std::string_view name = std::string_view(word).substr(0, equals);
        return equals != std::string::npos && plan::is_variable_name(name) && !plan::is_flag_in_full(name);
    };
    const std::size_t named = words.size() > 2 && words[1] == "env" && is_assignment(words[2]) ? 1 : 0;
    std::vector<std::pair<std::string, std::string>> variables;
    std::size_t next = 1 + named;
    for (; next < words.size() && is_assignment(words[next]); ++next) {
        const std::size_t equals = words[next].find('=');
        variables.emplace_back(words[next].substr(0, equals), words[next].substr(equals + 1));
    }
    if (!variables.empty()) {
        words.erase(words.begin() + 1, words.begin() + static_cast<std::ptrdiff_t>(next));
    }
    return variables;
}

Result<void> add_variables(plan::Requested& requested, const std::vector<std::string>& environment) {
    for (const std::string& variable : environment) {
        if (!variable.starts_with("PET_") && !variable.starts_with("DDL_")) {
            continue;
        }
        const std::size_t equals = variable.find('=');
        if (equals == std::string::npos || equals + 1 == variable.size()) {
            continue;
        }
        const std::string name = variable.substr(0, equals);
        const plan::FlagInfo* entry = flag_of_variable(name);
        if (entry == nullptr || requested[entry->flag]) {
            continue;
        }
        std::string text = variable.substr(equals + 1);
        if (plan::is_service_link(name, text)) {
            continue;
        }
        if (const std::string pasted = plan::why_value_pasted(entry->flag, text); !pasted.empty()) {
            return fail(name + ": " + quoted(text) + " " + pasted);
        }
        if (!entry->takes_value()) {
            const std::optional<std::int64_t> number =
                name.starts_with("PET_") ? parse_integer(trim(text)) : std::nullopt;
            const Result<bool> on = number ? Result<bool>(*number != 0) : plan::parse_boolean(text);
            if (!on) {
                return fail(name + ": " + on.error().message);
            }
            text = *on ? "1" : "0";
        }
        requested.set(entry->flag, {text, name, false});
    }
    return {};
}

}  // namespace ddl::cli
