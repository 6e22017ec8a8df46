#include "plan/config/home_and_variables.hpp"

#include "plan/host_facts.hpp"
#include "plan/quoted.hpp"
#include "plan/template_text.hpp"

namespace ddl::plan {
namespace {

bool begins_at_home(std::string_view text) {
    return text == "~" || text.starts_with("~/");
}

}  // namespace

std::string with_home(std::string_view text, std::string_view home) {
    return begins_at_home(text) && !home.empty() ? std::string(home).append(text.substr(1)) : std::string(text);
}

std::string with_home_and_variables(std::string_view text, const std::vector<std::string>& environment) {
    std::vector<Macro> macros;
    for (const std::string_view variable : environment) {
        if (const std::size_t equals = variable.find('='); equals != std::string_view::npos) {
            macros.emplace_back(variable.substr(0, equals), variable.substr(equals + 1));
        }
    }
    return with_home(fill_template(text, macros, Dollars::kLeft), lookup(environment, "HOME").value);
}

bool takes_path(Flag flag) {
    const std::string_view value = info(flag).value;
    return value == "FILE" || value == "DIR" || value == "PATH";
}

Result<void> expand_paths(Requested& requested, const std::vector<std::string>& environment) {
    for (const FlagInfo& entry : flag_table()) {
        std::optional<Setting> path = requested[entry.flag];
        if (!path || !takes_path(entry.flag)) {
            continue;
        }
        path->text = with_home(path->text, lookup(environment, "HOME").value);
        if (begins_at_home(path->text) || (path->in_file && path->text.starts_with('$'))) {
            const std::string missing = path->text.starts_with('~') ? "HOME is not set" : "that variable is not set";
            return fail(path->origin + ": cannot expand " + quoted(path->text) + ", because " + missing +
                        "; set it, or write the full path");
        }
        requested.set(entry.flag, *path);
    }
    return {};
}

}  // namespace ddl::plan
