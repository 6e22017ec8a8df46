// Which Python runs scripts and modules.
//
// In this order: --python; PYTHON_EXEC; the one next to a launcher that lies in an environment (venv, conda) or outside
// PATH; the first in PATH, which is that of the active environment. Pure: looks at files through HostFacts::probe.
// Called by choose_program() and make_plan().
#pragma once

#include <optional>
#include <string>

#include "plan/flags/asked.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

inline constexpr char kPythonVariable[] = "PYTHON_EXEC";

struct Python {
    std::string path;
    std::string source;  // "PATH", "--python": who says so
};
[[nodiscard]] std::optional<Python> find_python(const Asked& asked, const HostFacts& host);

// VIRTUAL_ENV alone activates nothing: batch jobs and `conda run` inherit it from another shell. "" when it is not set,
// or when its Python is the one that runs.
[[nodiscard]] std::string note_of_idle_environment(const Program& program, const HostFacts& host);

}  // namespace ddl::plan
