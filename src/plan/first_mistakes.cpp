#include "plan/first_mistakes.hpp"

#include <algorithm>
#include <array>
#include <optional>

#include "base/text.hpp"
#include "plan/placeholders.hpp"
#include "plan/quoted.hpp"
#include "plan/rendezvous/token.hpp"
#include "plan/schedulers/service_link.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

// Only flags that a training script is unlikely to have itself.
void note_flag_behind_script(const Asked& asked, LaunchPlan& plan) {
    constexpr std::array kOfLaunchers = {Flag::kNprocPerNode, Flag::kNnodes, Flag::kStandalone, Flag::kRdzvEndpoint,
                                         Flag::kMaxRestarts};
    if (asked.on(Flag::kNoPython)) {  // the program may be another launcher
        return;
    }
    for (const std::string& word : asked.program()) {
        const std::string name = dashed(word.substr(0, word.find('=')));
        for (const Flag flag : kOfLaunchers) {
            if (name.starts_with("--") && name == spelling(flag) && !asked.given(flag)) {
                plan.notes.push_back(name + " is passed to the program, since it comes after it; put ddlaunch's own " +
                                     "flags before the program");
                return;
            }
        }
    }
}

void note_idle_log_directory(const Asked& asked, LaunchPlan& plan) {
    const bool has_files = std::ranges::count(plan.logs.redirects, Streams{}) < std::ssize(plan.logs.redirects);
    const bool has_filters = !plan.logs.stdout_filters.empty() || !plan.logs.stderr_filters.empty();
    if (asked.typed(Flag::kLogDir) && !plan.logs.directory.empty() && !has_files && !has_filters &&
        !asked.given(Flag::kTee) && !asked.given(Flag::kRedirects)) {
        plan.notes.emplace_back("--log-dir: no output is written there without --tee or --redirects; try --tee=3");
    }
}

// The variable that `name` was meant to be: the same with another prefix, or one that is spelled almost like it.
// DDLAUNCH_ has variables of its own, so it is only checked for the first.
std::optional<std::string> meant_variable(std::string_view name) {
    const std::string_view flag_part = name.substr(name.find('_'));
    if (nearest_name(flag_part, {"_TOKEN"})) {  // without it a job would run unprotected
        return name == kTokenVariable ? std::nullopt : std::optional(std::string(kTokenVariable));
    }
    std::vector<std::string> known;
    for (const FlagInfo& entry : flag_table()) {
        std::string variable = variable_name(entry.flag);
        if (!variable.empty() && std::string_view(variable).substr(variable.find('_')) == flag_part) {
            return variable == name ? std::nullopt : std::optional(variable);
        }
        known.push_back(std::move(variable));
    }
    const std::optional<std::string> nearest = name.starts_with("DDLAUNCH_") ? std::nullopt : nearest_name(name, known);
    const bool is_close =
        nearest && std::max(name.size(), nearest->size()) - std::min(name.size(), nearest->size()) < 2;
    return is_close ? nearest : std::nullopt;
}

void note_mistyped_variables(const HostFacts& host, LaunchPlan& plan) {
    for (const std::string& variable : host.environment) {
        if (!variable.starts_with("PET_") && !variable.starts_with("DDL_") && !variable.starts_with("DDLAUNCH_")) {
            continue;
        }
        const std::string name = variable.substr(0, variable.find('='));
        const bool is_link = is_service_link(name, lookup(host.environment, name).value);
        if (const std::optional<std::string> meant = is_link ? std::nullopt : meant_variable(name);
            meant && !lookup(host.environment, *meant).found) {
            plan.notes.push_back(printable(name) + " has no effect; did you mean " + *meant + "?");
        }
    }
}

}  // namespace

void note_first_mistakes(const Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    note_flag_behind_script(asked, plan);
    note_idle_log_directory(asked, plan);
    note_mistyped_variables(host, plan);
    note_unfilled_placeholders(plan);
}

std::string why_program_is_missing(const Asked& asked) {
    for (const FlagInfo& entry : flag_table()) {
        const std::string value = asked.text(entry.flag);
        if (asked.typed(entry.flag) && (value.ends_with(".py") || value.ends_with(".sh"))) {
            const std::string flag = spelling(entry.flag);
            return flag + " needs a value, and took " + quoted(value) + " as that value; try " + flag + " " +
                   std::string(entry.value) + " " + printable(value);
        }
    }
    return "";
}

}  // namespace ddl::plan
