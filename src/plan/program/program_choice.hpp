// What a worker executes: the complete argument vector, with a Python in front where one is needed.
//
// Rules in this order: --run-path, -m and --no-python as given; a line that begins with a Python runs under that one; a
// name that is no file here is looked up in PATH; a name that ends in .py goes to Python whatever its permissions, as
// does any Python script on a line that says torchrun; an ELF or #! file that may be executed is; everything else goes
// to Python. Pure: looks at files through HostFacts::probe.
// Called by make_plan(), and by whoever wants to know which Python it would be.
#pragma once

#include "plan/flags/asked.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// Set by a starter whose line has Macros::kNone, which no flag of an agent's line can say.
constexpr std::string_view kNoMacrosVariable = "DDLAUNCH_NO_MACROS";

// Drops the `--` behind the program where torchrun does. A line that only ddlaunch accepts keeps its arguments.
[[nodiscard]] Requested with_program_as_run(Requested requested, const HostFacts& host);

// Errors go to `asked`.
[[nodiscard]] Program choose_program(Asked& asked, const HostFacts& host);

// Equal on all nodes of a job: of the arguments without the interpreter's path, which may differ between hosts.
[[nodiscard]] std::string command_digest(const Program& program);

// Whether a script's first bytes, from "#!" on, name Python as its interpreter.
[[nodiscard]] bool is_for_python(std::string_view bytes);

// For files that are named like a subcommand, and may as well hold a token or that command's output.
[[nodiscard]] bool looks_like_script(std::string_view name, std::string_view text);

}  // namespace ddl::plan
