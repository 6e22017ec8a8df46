#include "plan/first_mistakes.hpp"

#include <algorithm>
#include <array>
#include <optional>

#include "base/text.hpp"
#include "plan/launchers/launcher_line.hpp"
#include "plan/placeholders.hpp"
#include "plan/program/python_call.hpp"
#include "plan/quoted.hpp"
#include "plan/rendezvous/token.hpp"
#include "plan/schedulers/service_link.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

// Returns the first launcher flag that the user has put after the script, or an empty string. It looks only for flags
// that a training script is unlikely to define itself.
std::string launcher_flag_behind_script(const Asked& asked) {
    constexpr std::array kOfLaunchers = {Flag::kNprocPerNode, Flag::kNnodes, Flag::kStandalone, Flag::kRdzvEndpoint,
                                         Flag::kMaxRestarts};
    for (const std::string& word : asked.program()) {
        const std::string name = dashed(word.substr(0, word.find('=')));
        for (const Flag flag : kOfLaunchers) {
            if (name.starts_with("--") && name == spelling(flag) && !asked.given(flag)) {
                return name;
            }
        }
    }
    return "";
}

// Whether this argument of the script looks like a launcher flag for a multi-node job. A script may define flags with
// these names too, so a flag counts only if its value implies more than one node.
bool speaks_of_other_nodes(const std::string& flag, const std::string& value) {
    // Parse the number after the last colon. Without a colon, npos + 1 is 0, so the whole value is parsed.
    const std::int64_t number = parse_integer(value.substr(value.rfind(':') + 1)).value_or(0);
    if (flag == "--nnodes" || flag == "--num-nodes" || flag == "--num-machines") {
        return number > 1;
    }
    if (flag == "--node-rank" || flag == "--machine-rank") {
        return number > 0;
    }
    const bool is_host_list = (flag == "--hosts" || flag == "-H") && number > 0 && value.find(',') != std::string::npos;
    return is_host_list || (flag == "--hostfile" && !value.empty() && value != "/dev/null");
}

std::string node_flag_behind_script(const std::vector<std::string>& program) {
    for (std::size_t i = 1; i < program.size(); ++i) {
        const std::size_t equals = program[i].find('=');
        const std::string name = program[i].substr(0, equals);
        const std::string next = i + 1 < program.size() ? program[i + 1] : "";
        if (speaks_of_other_nodes(dashed(name), equals == std::string::npos ? next : program[i].substr(equals + 1))) {
            return name;
        }
    }
    return "";
}

void note_misplaced_words(const Asked& asked, LaunchPlan& plan) {
    const std::vector<std::string>& program = asked.program();
    if (const std::string launcher = launcher_in_program(program, asked.on(Flag::kModule)); !launcher.empty()) {
        // A single worker gets no note, because the user may want to start one inner launcher on each node.
        if (plan.workers > 1) {
            plan.notes.push_back(quoted(launcher) + " is a launcher too, so each of the " +
                                 std::to_string(plan.workers) +
                                 " workers starts workers of its own; remove it and its flags");
        }
        return;
    }
    if (program.empty() || (asked.on(Flag::kNoPython) && !is_python_name(program.front()))) {
        return;  // A program other than Python may pass these flags on to a launcher that it starts.
    }
    const std::string passed = " is passed to the program, since it follows the program's name";
    if (const std::string flag = node_flag_behind_script(program); !flag.empty() && plan.rendezvous.max_nodes == 1) {
        plan.notes.push_back(flag + passed + ", so this node runs a job of its own; for one job on several nodes, " +
                             "put the launcher's flags before the program");
    } else if (const std::string own = launcher_flag_behind_script(asked); !own.empty()) {
        plan.notes.push_back(own + passed + "; put ddlaunch's own flags before the program");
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

// Returns the environment variable that the user probably meant by `name`, or nullopt. That is a known variable which
// differs only in its prefix, or is spelled almost the same. A name that begins with DDLAUNCH_ is not checked for
// misspellings of flag variables, because ddlaunch has other variables with that prefix.
std::optional<std::string> meant_variable(std::string_view name) {
    const std::string_view flag_part = name.substr(name.find('_'));
    // Catch near misses of the token variable under any prefix, because such a typo leaves the job unprotected.
    if (nearest_name(flag_part, {"_TOKEN"})) {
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
    note_misplaced_words(asked, plan);
    note_idle_log_directory(asked, plan);
    note_mistyped_variables(host, plan);
    note_unfilled_placeholders(plan);
}

}  // namespace ddl::plan
