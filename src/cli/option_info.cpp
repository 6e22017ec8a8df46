#include "cli/option_info.hpp"

#include <array>
#include <utility>

#include "base/concat.hpp"

namespace ddl::cli {

std::string OptionInfo::usage() const {
    const std::string short_form = letter == '\0' ? "" : std::string{'-', letter, ',', ' '};
    return name.empty() ? value : concat({short_form, "--", name, value.empty() ? "" : " ", value});
}

OptionInfo option_info(plan::Flag flag) {
    const plan::FlagInfo& entry = plan::info(flag);
    return {entry.letter, std::string(entry.name), std::string(entry.value), std::string(entry.meaning),
            plan::variable_name(flag)};
}

std::vector<OptionGroup> launch_options() {
    using plan::FlagGroup;
    constexpr std::array<std::pair<FlagGroup, std::string_view>, 8> kTitles = {{
        {FlagGroup::kWorkers, "Workers"},
        {FlagGroup::kRendezvous, "Nodes and rendezvous"},
        {FlagGroup::kHosts, "Starting many hosts with one command"},
        {FlagGroup::kStore, "The workers' store (MASTER_ADDR:MASTER_PORT)"},
        {FlagGroup::kEnd, "Failures, signals and shutdown"},
        {FlagGroup::kOutput, "Output"},
        {FlagGroup::kThisCommand, "General"},
        {FlagGroup::kAccepted, "Accepted for compatibility with torchrun"},
    }};
    std::vector<OptionGroup> groups;
    for (const auto& [group, title] : kTitles) {
        groups.push_back({title, {}});
        for (const plan::FlagInfo& entry : plan::flag_table()) {
            if (entry.group == group) {
                groups.back().options.push_back(option_info(entry.flag));
            }
        }
    }
    return groups;
}

}  // namespace ddl::cli
