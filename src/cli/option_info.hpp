// Describes a flag or a positional argument in one common form, whether it is declared in plan::flag_table() or by the
// parser of a subcommand.
//
// The help, the reference, the man page and the completion scripts are all generated from these descriptions.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "plan/flags/flag_table.hpp"

namespace ddl::cli {

struct OptionInfo {
    char letter = '\0';
    std::string name;  // The flag's name without leading dashes. It is empty for a positional argument.
    // The placeholder for the value, such as "FILE". It is empty for a flag that takes no value.
    std::string value;
    std::string meaning;
    std::string variable;  // The environment variable that sets this flag, if there is one.

    // Returns the option as the help shows it, such as "-r, --redirects SPEC" or "NODE".
    [[nodiscard]] std::string usage() const;
};

struct OptionGroup {
    std::string_view title;
    std::vector<OptionInfo> options;
};

[[nodiscard]] OptionInfo option_info(plan::Flag flag);

// Returns the flags for launching a job, grouped as in the help. Hidden flags are left out.
[[nodiscard]] std::vector<OptionGroup> launch_options();

}  // namespace ddl::cli
