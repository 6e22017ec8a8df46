// Reads the list of settings that rank 0 of an Open MPI world writes in MPI_Init when mpi_show_mca_params is set.
//
// Pure; called by run::MpiWatch. The list's header has the size of that world.
// (source: ompi_show_all_mca_params in ompi/runtime/ompi_mpi_params.c of Open MPI 4.1 and 5.0)
#pragma once

#include <string_view>

namespace ddl::core {

// Whether one of these lists is from a worker that is cut off from the job's other ranks. A world that a worker has
// started with its own mpirun does not count. `has_outer_launcher`: the workers inherit the PMIx server of the mpirun
// or srun that has started ddlaunch.
[[nodiscard]] bool reports_separate_world(std::string_view lists, int world_size, bool has_outer_launcher);

}  // namespace ddl::core
