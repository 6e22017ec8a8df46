#include "plan/config/shell_value.hpp"

#include <algorithm>
#include <array>
#include <optional>

#include "base/text.hpp"
#include "plan/config/env_file.hpp"
#include "plan/host_facts.hpp"
#include "plan/placeholders.hpp"

namespace ddl::plan {
namespace {

constexpr std::string_view kNameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
// bash sets these variables without exporting them. They would have a value under DeepSpeed but are missing from our
// environment, so using one that is not exported is an error.
constexpr auto kBashVariables =
    std::to_array<std::string_view>({"HOSTNAME", "HOSTTYPE", "MACHTYPE", "OSTYPE", "UID", "EUID", "PPID", "RANDOM"});
constexpr int kMaxDepth = 16;

// Expands the shell variables in one value. Each read_ function consumes text and returns its expansion, or nullopt if
// the text is unsupported or too long. `depth` is the number of enclosing ${...} expressions.
class Expansion {
public:
    Expansion(std::string_view text, const std::vector<std::string>& environment)
        : rest_(text), environment_(environment) {
    }

    // Reads to the end of the value or, inside a ${...} expression, to its closing brace.
    std::optional<std::string> read_text(int depth) {
        std::string text;
        while (depth == 0 ? !rest_.empty() : !take("}")) {
            const std::optional<std::string> part = read_part(depth);
            text += part.value_or("");
            if (!part || !check_variable_size("", text)) {
                return std::nullopt;
            }
        }
        return text;
    }

private:
    bool take(std::string_view start) {
        const bool matches = rest_.starts_with(start);
        rest_.remove_prefix(matches ? start.size() : 0);
        return matches;
    }

    std::string take_bytes(std::size_t count) {
        std::string taken(rest_.substr(0, count));
        rest_.remove_prefix(taken.size());
        return taken;
    }

    std::optional<std::string> read_part(int depth) {
        if (rest_.empty() || rest_.front() == '`' || depth > kMaxDepth) {
            return std::nullopt;
        }
        if (rest_.starts_with(kPlaceholderStart)) {
            return take_bytes(std::min(rest_.find('}'), rest_.size()) + 1);
        }
        if (starts_with_any(rest_, {"\\$", "\\`", "\\\"", "\\\\"})) {
            return take_bytes(2).substr(1);
        }
        if (take("$")) {
            return read_variable(depth);
        }
        return take("\"") ? "" : take_bytes(1);
    }

    std::optional<std::string> read_variable(int depth) {
        const bool is_braced = take("{");
        const std::string name = take_bytes(rest_.find_first_not_of(kNameCharacters));
        // These characters begin shell syntax that is not supported, such as $(command) or $?.
        const bool is_other_syntax = rest_.find_first_of("([$?!#*@-") == 0;
        if (!is_braced && name.empty() && !is_other_syntax) {
            return "$";
        }
        const Lookup variable = lookup(environment_, name);
        if (!is_variable_name(name) || (!variable.found && std::ranges::count(kBashVariables, name) > 0)) {
            return std::nullopt;
        }
        if (!is_braced || take("}")) {
            return std::string(variable.value);
        }
        const bool is_set = take(":") ? !variable.value.empty() : variable.found;
        const bool has_default = take("-");
        if (!has_default && !take("+")) {
            return std::nullopt;
        }
        const std::optional<std::string> replacement = read_text(depth + 1);
        const bool keeps_value = has_default ? is_set : !is_set;
        return replacement && keeps_value ? std::string(variable.value) : replacement;
    }

    std::string_view rest_;
    const std::vector<std::string>& environment_;
};

}  // namespace

bool needs_expansion(std::string_view value) {
    return value.find_first_of("$`") != std::string_view::npos;
}

Result<Variable> expand_variable(Variable variable, std::vector<std::string>& environment) {
    const std::optional<std::string> value =
        needs_expansion(variable.value) ? Expansion(variable.value, environment).read_text(0) : variable.value;
    if (!value) {
        return fail(variable.source + ": cannot expand " + variable.name +
                    "; only $X, ${X}, ${X:-y} and ${X:+y} of exported variables are supported, and \\$ is a plain $");
    }
    variable.value = *value;
    environment.insert(environment.begin(), variable.name + "=" + variable.value);
    return variable;
}

}  // namespace ddl::plan
