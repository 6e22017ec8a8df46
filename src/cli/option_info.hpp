// Flags and arguments in one form, whether plan's flag table or a subcommand's parser declares them.
//
// The help, the reference, the man page and the completion scripts are all made from these.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "plan/flags/flag_table.hpp"

namespace ddl::cli {

struct OptionInfo {
    char letter = '\0';
    std::string name;   // without dashes in front; empty for a positional argument
    std::string value;  // the placeholder; empty for a switch
    std::string meaning;
    std::string variable;  // that sets it, if any

    [[nodiscard]] std::string usage() const;  // "-r, --redirects SPEC", "NODE"
};

struct OptionGroup {
    std::string_view title;
    std::vector<OptionInfo> options;
};

[[nodiscard]] OptionInfo option_info(plan::Flag flag);

// The flags of a launch, without the hidden ones.
[[nodiscard]] std::vector<OptionGroup> launch_options();

}  // namespace ddl::cli
