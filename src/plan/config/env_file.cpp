#include "plan/config/env_file.hpp"

#include <algorithm>

#include "plan/config/home_and_variables.hpp"
#include "plan/quoted.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

constexpr std::string_view kExport = "export ";
// What Linux lets a program have of one variable, NAME=VALUE and its end (MAX_ARG_STRLEN, with pages of 4 KiB).
constexpr std::size_t kLongest = 32 * 4096;

bool is_letter(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_';
}

std::string_view without_quotes(std::string_view value) {
    const bool paired = value.size() > 1 && value.front() == value.back();
    const bool in_quotes = paired && (value.front() == '"' || value.front() == '\'');
    return in_quotes ? value.substr(1, value.size() - 2) : value;
}

bool ends_blank(std::string_view text) {
    constexpr std::size_t kWidest = 3;  // bytes of a blank
    const std::string_view end = text.substr(text.size() - std::min(text.size(), kWidest));
    const std::string_view word = trim_typed(end);
    return !end.empty() && (word.empty() || word.end() != end.end());
}

// As a shell has it: a # begins a comment behind a blank, not within a word.
std::string_view without_comment(std::string_view text) {
    for (std::size_t at = text.find('#'); at != std::string_view::npos; at = text.find('#', at + 1)) {
        if (ends_blank(text.substr(0, at))) {
            return text.substr(0, at);
        }
    }
    return text;
}

// `text`: all that follows the equals sign. Within quotes a # is an ordinary character.
std::string_view value_of(std::string_view text) {
    const std::string_view value = trim_typed(text);
    const bool quoted = !value.empty() && (value.front() == '"' || value.front() == '\'');
    const std::size_t close = quoted ? value.find(value.front(), 1) : std::string_view::npos;
    if (close != std::string_view::npos && trim_typed(without_comment(value.substr(close + 1))).empty()) {
        return value.substr(1, close - 1);
    }
    return without_quotes(trim_typed(without_comment(text)));
}

Result<Variable> parse_line(std::string_view line, const std::string& source,
                            const std::vector<std::string>& environment) {
    const std::size_t equals = line.find('=');
    const std::string_view variable = trim_typed(line.substr(0, equals));
    if (equals == std::string_view::npos || !is_variable_name(variable)) {
        return fail(quoted(line) + " is not a variable; expected NAME=VALUE, a comment or a blank line" +
                    unexpected_character(variable));
    }
    const std::string_view typed = line.substr(equals + 1);
    const std::string value = trim_typed(typed).starts_with('\'')
                                  ? std::string(value_of(typed))
                                  : with_home_and_variables(value_of(typed), environment);
    if (value.find('\0') != std::string_view::npos) {
        return fail("the value of " + std::string(variable) + " has a zero byte in it");
    }
    if (const Result<void> fits = check_variable_size(variable, value); !fits) {
        return unexpected(fits.error());
    }
    return Variable{std::string(variable), value, source};
}

}  // namespace

bool is_variable_name(std::string_view text) {
    return !text.empty() && is_letter(text.front()) &&
           std::all_of(text.begin(), text.end(), [](char c) { return is_letter(c) || (c >= '0' && c <= '9'); });
}

Result<void> check_variable_size(std::string_view name, std::string_view value) {
    return name.size() + value.size() + 2 <= kLongest
               ? Result<void>()
               : fail(std::string(name) + " has " + std::to_string(value.size()) + " bytes, but Linux allows at most " +
                      std::to_string(kLongest - name.size() - 2) + " in a variable of that name");
}

Result<std::vector<Variable>> parse_env_file(std::string_view text, const std::string& name,
                                             std::vector<std::string> environment) {
    std::vector<Variable> variables;
    int number = 0;
    for (const std::string_view whole : typed_lines(text)) {
        ++number;
        std::string_view line = trim_typed(whole);
        if (line.empty() || line.front() == '#') {
            continue;
        }
        if (line.starts_with(kExport)) {
            line = trim_typed(line.substr(kExport.size()));
        }
        const std::string source = name + ":" + std::to_string(number);
        Result<Variable> variable = parse_line(line, source, environment);
        if (!variable) {
            return fail(source + ": " + variable.error().message);
        }
        if (!environment.empty()) {
            environment.insert(environment.begin(), variable->name + "=" + variable->value);
        }
        variables.push_back(std::move(*variable));
    }
    return variables;
}

}  // namespace ddl::plan
