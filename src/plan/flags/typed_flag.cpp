#include "plan/flags/typed_flag.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "plan/config/config_file.hpp"
#include "plan/flags/typed_variables.hpp"
#include "plan/pasted_text.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

namespace {

// Names of files, of people's choice and the like, by what the help calls them. Anything may stand within one.
bool is_free_text(const FlagInfo& entry) {
    constexpr std::array<std::string_view, 9> kFree = {"COMMAND", "FILE",     "DIR",        "PATH", "TEXT",
                                                       "NAME",    "TEXT,...", "NAME=VALUE", "ID"};
    return std::find(kFree.begin(), kFree.end(), entry.value) != kFree.end();
}

}  // namespace

std::string why_value_pasted(Flag flag, std::string_view text) {
    return is_free_text(info(flag)) ? why_pasted_at_edge(text) : why_pasted(text);
}

Result<void> set_typed(Requested& requested, Flag flag, std::string text) {
    if (const std::string flaw = why_value_pasted(flag, text); !flaw.empty()) {
        return fail(spelling(flag) + ": " + quoted(text) + " " + flaw);
    }
    if (flag == Flag::kEnv) {
        Result<Variable> variable = parse_assignment(text, kTypedVariable);
        if (!variable) {
            return fail("--env: " + variable.error().message);
        }
        requested.inherited.push_back(std::move(*variable));
        return {};
    }
    requested.set(flag, {std::move(text), spelling(flag), true});
    return {};
}

Result<void> add_own_flags(Requested& line, const Requested& own) {
    for (const FlagInfo& entry : flag_table()) {
        const std::optional<Setting>& typed = own[entry.flag];
        if (!typed) {
            continue;
        }
        const std::optional<Setting>& known = line[entry.flag];
        if (known && known->text != typed->text && known->origin.starts_with("--")) {
            return fail(typed->origin + ": conflicts with " + known->origin +
                        ", which sets the same thing; use only that flag");
        }
        line.set(entry.flag, *typed);
    }
    line.inherited.insert(line.inherited.end(), own.inherited.begin(), own.inherited.end());
    return {};
}

}  // namespace ddl::plan
