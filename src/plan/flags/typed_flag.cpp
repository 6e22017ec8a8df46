#include "plan/flags/typed_flag.hpp"

#include <utility>

#include "plan/config/config_file.hpp"
#include "plan/flags/missing_value.hpp"
#include "plan/flags/typed_variables.hpp"
#include "plan/pasted_text.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

std::string why_value_pasted(Flag flag, std::string_view text) {
    return takes_free_text(info(flag).value) ? why_pasted_at_edge(text) : why_pasted(text);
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
    line.lost_value = own.lost_value ? own.lost_value : line.lost_value;
    line.inherited.insert(line.inherited.end(), own.inherited.begin(), own.inherited.end());
    return {};
}

}  // namespace ddl::plan
