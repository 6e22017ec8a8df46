// Shared by the tests of other launchers' lines: the plan of a whole command line, on a made-up machine.
#pragma once

#include <string>
#include <variant>

#include "plan/shell_words.hpp"
#include "unit/cli/cli_fixture.hpp"
#include "unit/plan/plan_fixture.hpp"

namespace ddl::cli::testing {

inline Result<plan::LaunchPlan> plan_of_line(const std::string& line, const Words& environment = {}) {
    const Result<Command> command = command_of(plan::shell_split(line).value_or(Words()), environment);
    if (!command) {
        return unexpected(command.error());
    }
    const plan::testing::Files programs = {{"/usr/bin/accelerate", plan::testing::elf_file()},
                                           {"/usr/bin/torchrun", plan::testing::elf_file()}};
    return plan::make_plan(std::get<Launch>(*command).requested, plan::testing::machine(programs, environment));
}

// The plan's notes, or why there is none.
inline Words messages_of_line(const std::string& line, const Words& environment = {}) {
    const Result<plan::LaunchPlan> plan = plan_of_line(line, environment);
    return plan ? plan->notes : Words{"refused: " + plan.error().message};
}

}  // namespace ddl::cli::testing
