#include "plan/config/config_file.hpp"

#include <algorithm>
#include <array>
#include <optional>

#include "base/text.hpp"
#include "plan/config/env_file.hpp"
#include "plan/config/home_and_variables.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/flags/typed_flag.hpp"
#include "plan/host_facts.hpp"
#include "plan/pasted_text.hpp"
#include "plan/quoted.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

constexpr std::string_view kBlanks = " \t";
constexpr std::array kOfTheCommandLine = {
    Flag::kConfig,          Flag::kDryRun, Flag::kHelp, Flag::kUseEnv, Flag::kPrintCompatibility,
    Flag::kPrintCompletion, Flag::kVersion};

bool belongs_in_a_file(Flag flag) {
    return std::find(kOfTheCommandLine.begin(), kOfTheCommandLine.end(), flag) == kOfTheCommandLine.end();
}

// Up to the comment.
std::string_view bare_value(std::string_view text) {
    for (std::size_t i = 0; i < text.size(); ++i) {
        if (text[i] == '#' && (i == 0 || kBlanks.find(text[i - 1]) != std::string_view::npos)) {
            return trim(text.substr(0, i));
        }
    }
    return text;
}

Result<std::string> unquoted(std::string_view text) {
    if (text.empty() || (text.front() != '"' && text.front() != '\'')) {
        return std::string(bare_value(text));
    }
    const std::size_t end = text.find(text.front(), 1);
    if (end == std::string_view::npos) {
        return fail(quoted(text) + " has no closing quote");
    }
    const std::string_view rest = text.substr(end + 1);
    if (!bare_value(rest).empty()) {
        return fail(quoted(trim(rest)) + " is not allowed after the closing quote");
    }
    return std::string(text.substr(1, end - 1));
}

Result<std::string> value_of(Flag flag, std::string_view text, const std::vector<std::string>& environment) {
    const std::size_t equals = flag == Flag::kEnv ? text.find('=') : std::string_view::npos;
    const std::string_view name = equals == std::string_view::npos ? "" : text.substr(0, equals + 1);
    const std::string_view typed = trim(text.substr(name.size()));
    Result<std::string> value = unquoted(typed);
    if (!value) {
        return value;
    }
    // Other values are left alone: the variables in a hook's command or in a line's prefix are filled in later.
    if (takes_path(flag) || (flag == Flag::kEnv && !typed.starts_with('\''))) {
        value = with_home_and_variables(*value, environment);
    }
    if (flag == Flag::kEnv) {
        const Result<Variable> variable = parse_assignment(std::string(name) + *value, "");
        return variable ? Result<std::string>(variable->name + "=" + variable->value) : unexpected(variable.error());
    }
    if (value->empty()) {
        return fail(info(flag).takes_value() ? "needs a value (" + std::string(info(flag).value) + ")"
                                             : std::string("needs yes or no"));
    }
    if (!info(flag).takes_value()) {
        const Result<bool> on = parse_boolean(*value);
        return on ? Result<std::string>(*on ? "1" : "0") : unexpected(on.error());
    }
    return value;
}

// In any letter case, with dashes or underscores.
Result<Flag> flag_named(const std::string& name) {
    const std::string wanted = dashed(lower_case(name));
    for (const FlagInfo& entry : flag_table()) {
        if (entry.name == wanted && !belongs_in_a_file(entry.flag)) {
            return fail(name + ": belongs on the command line, not in a file");
        }
        if (entry.name == wanted) {
            return entry.flag;
        }
    }
    const std::optional<std::string> nearest =
        nearest_flag(wanted.substr(std::min(wanted.find_first_not_of('-'), wanted.size())));
    return fail(name + ": no such flag; " +
                (nearest ? "did you mean " + nearest->substr(2) + "?"
                         : "use a flag's name from ddlaunch --help, without the leading --"));
}

Result<ConfigLine> parse_line(std::string_view text, int number, const std::vector<std::string>& environment) {
    const std::size_t colon = text.find(':');
    const std::string name(trim_typed(text.substr(0, colon)));
    if (text.find('\0') != std::string_view::npos) {
        return fail("there is a zero byte in this line");
    }
    if (colon == std::string_view::npos || name.empty() || name.find_first_of(" \t=") != std::string::npos) {
        const std::string pasted = why_pasted(text);
        return fail(quoted(text) + " " +
                    (pasted.empty() ? "is not a setting; expected FLAG: VALUE, a comment or a blank line" : pasted));
    }
    if (const std::string pasted = why_pasted(name); !pasted.empty()) {
        return fail(quoted(name) + " " + pasted);
    }
    const Result<Flag> flag = flag_named(name);
    if (!flag) {
        return unexpected(flag.error());
    }
    Result<std::string> value = value_of(*flag, trim_typed(text.substr(colon + 1)), environment);
    if (!value) {
        return fail(name + ": " + value.error().message);
    }
    if (const std::string pasted = why_value_pasted(*flag, *value); !pasted.empty()) {
        return fail(name + ": " + quoted(*value) + " " + pasted);
    }
    return ConfigLine{*flag, std::move(*value), number};
}

// A value that reads back as itself.
Result<std::string> written(std::string_view value) {
    const bool as_it_stands = !value.empty() && trim(value) == value && value.front() != '"' && value.front() != '\'' &&
                              bare_value(value) == value;
    if (value.find_first_of(std::string_view("\n\r\0", 3)) != std::string_view::npos) {
        return fail(quoted(value) + " does not fit on a line");
    }
    if (as_it_stands) {
        return std::string(value);
    }
    for (const char* quote : {"\"", "'"}) {
        if (value.find(*quote) == std::string_view::npos) {
            return quote + std::string(value) + quote;
        }
    }
    return fail(quoted(value) + " cannot be quoted, because it contains both kinds of quotes");
}

Result<std::string> written(const ConfigLine& line) {
    if (!info(line.flag).takes_value()) {
        return std::string(line.value == "1" ? "yes" : "no");
    }
    const std::size_t start = line.flag == Flag::kEnv ? line.value.find('=') + 1 : 0;
    const Result<std::string> value = written(std::string_view(line.value).substr(start));
    return value ? Result<std::string>(line.value.substr(0, start) + *value) : value;
}

bool has_variable(const std::vector<Variable>& variables, const std::string& name) {
    return std::any_of(variables.begin(), variables.end(), [&name](const Variable& one) { return one.name == name; });
}

// The environment's value goes first; it is named all the same, since other hosts do not have it.
void add_variable(Requested& requested, const ConfigLine& line, const std::string& origin,
                  const std::vector<std::string>& environment) {
    const std::size_t equals = line.value.find('=');
    const std::string name = line.value.substr(0, equals);
    const Lookup own = lookup(environment, name);
    if (own.found) {
        requested.inherited.push_back({name, std::string(own.value), "environment, which overrides " + origin});
    } else {
        requested.inherited.push_back({name, line.value.substr(equals + 1), origin});
    }
}

}  // namespace

Result<Variable> parse_assignment(std::string_view text, std::string source) {
    const std::size_t equals = text.find('=');
    const std::string_view name = trim(text.substr(0, equals));
    if (equals == std::string_view::npos || !is_variable_name(name)) {
        return fail(quoted(text) + " is not NAME=VALUE");
    }
    return Variable{std::string(name), std::string(text.substr(equals + 1)), std::move(source)};
}

Result<std::vector<ConfigLine>> parse_config(std::string_view text, const std::string& name,
                                             const std::vector<std::string>& environment) {
    std::vector<ConfigLine> lines;
    std::vector<int> seen(flag_table().size());  // the line that has it
    int number = 0;
    for (const std::string_view whole : typed_lines(text)) {
        ++number;
        const std::string_view line = trim_typed(whole);
        if (line.empty() || line.front() == '#' || line == "---" || line == "...") {
            continue;
        }
        Result<ConfigLine> one = parse_line(line, number, environment);
        if (!one) {
            return fail(name + ":" + std::to_string(number) + ": " + one.error().message);
        }
        int& first = seen[static_cast<std::size_t>(one->flag)];
        if (first != 0 && one->flag != Flag::kEnv) {
            return fail(name + ":" + std::to_string(number) + ": " + std::string(info(one->flag).name) + ": line " +
                        std::to_string(first) + " already sets this flag");
        }
        first = number;
        lines.push_back(std::move(*one));
    }
    return lines;
}

Result<std::string> config_text(const std::vector<ConfigLine>& lines) {
    std::string text =
        "# Flags for ddlaunch --config FILE, one per line. Use any name from ddlaunch --help, without the leading "
        "--.\n# The command line overrides PET_* and DDL_* variables, and both override this file.\n";
    std::optional<Flag> last;
    for (const ConfigLine& line : lines) {
        const std::string name(info(line.flag).name);
        const Result<std::string> value = written(line);
        if (!value) {
            return fail(name + ": " + value.error().message);
        }
        if (last != line.flag) {
            text += "\n# " + std::string(info(line.flag).meaning) + "\n";
        }
        text += name + ": " + *value + "\n";
        last = line.flag;
    }
    return text;
}

Result<void> add_config(Requested& requested, std::string_view text, const std::string& name,
                        const std::vector<std::string>& environment) {
    const Result<std::vector<ConfigLine>> lines = parse_config(text, name, environment);
    if (!lines) {
        return unexpected(lines.error());
    }
    const std::vector<Variable> typed = requested.inherited;
    for (const ConfigLine& line : *lines) {
        const std::string origin = name + ":" + std::to_string(line.line) + ": " + std::string(info(line.flag).name);
        if (line.flag == Flag::kEnv) {
            if (!has_variable(typed, line.value.substr(0, line.value.find('=')))) {
                add_variable(requested, line, origin, environment);
            }
        } else if (!requested[line.flag]) {
            requested.set(line.flag, {line.value, origin, false, true});
        }
    }
    return {};
}

}  // namespace ddl::plan
