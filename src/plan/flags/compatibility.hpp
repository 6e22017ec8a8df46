// How the other launchers' flags and variables are supported, made from the tables that the launcher itself uses.
//
// Pure. Printed by --print-compatibility.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace ddl::plan {

struct VariableNote {
    std::string_view name;
    std::string_view meaning;
    // The variable is internal or seldom needed. The man page describes it, but docs/reference/cli.md does not.
    bool is_rare = false;
};

// For workers, and by the launcher. Both omit what applies only to DeepSpeed's and Accelerate's command lines.
[[nodiscard]] std::span<const VariableNote> variables_set();
[[nodiscard]] std::span<const VariableNote> variables_read();

[[nodiscard]] std::string compatibility_document();

}  // namespace ddl::plan
