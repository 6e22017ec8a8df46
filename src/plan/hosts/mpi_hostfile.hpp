// A hostfile of Open MPI ("h1 slots=4"), Intel MPI or MPICH ("h1:4"): the hosts' names.
//
// Pure. Used by `accelerate launch --mpirun_hostfile` (plan/launchers/accelerate_door), which says itself how many
// workers each host gets.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace ddl::plan {

// In the file's order, each once. An error names `file`, the line and what was expected.
[[nodiscard]] Result<std::vector<std::string>> hosts_of_mpi(std::string_view text, const std::string& file);

}  // namespace ddl::plan
