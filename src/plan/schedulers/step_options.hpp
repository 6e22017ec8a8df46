// Reads the options of srun and mpirun that a batch script has behind that word, after ddlaunch has replaced it.
//
// main() calls take_step_options() before the command line is parsed, and only in a Slurm allocation. A flag that
// ddlaunch has itself is never taken, so a command that is valid without this file keeps its meaning. mpirun's options
// are translated into srun's. This file does no I/O.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"

namespace ddl::plan {

struct StepOptions {
    std::vector<std::string> for_srun;  // Each option is one word in its long form, such as "--ntasks=4".
    bool is_of_mpirun = false;          // Whether the command has an option that only mpirun has.

    // Returns the value of the last option with this name, such as "--ntasks".
    [[nodiscard]] std::optional<std::string> value(const std::string& name) const;
};

// Removes the options from `args`, whose first element is ddlaunch's own name. Where one of ddlaunch's flags does what
// the option does, that flag is put in its place. Returns nullopt, and leaves `args` as they are, if there are no such
// options, or if the command names its hosts. Fails if an unknown option follows such an option.
[[nodiscard]] Result<std::optional<StepOptions>> take_step_options(std::vector<std::string>& args);

}  // namespace ddl::plan
