// Parses --mpi, and sets the environment variables through which an MPI library finds its launcher.
//
// This file does no I/O. make_plan() calls parse_mpi(). run::MpiRound and --dry-run set the variables, but only if the
// agent acts as the job's MPI launcher. The workers of other jobs get none of these variables from ddlaunch.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// Parses the value of --mpi, which is "auto", "on", "pmi", "pmix" or "off".
[[nodiscard]] Result<MpiPlan> parse_mpi(std::string_view text);

// Whether the entry `variable` (NAME=VALUE) connects a process to the mpirun or srun that started it. Returns false for
// the user's own MPI settings, such as PMIX_MCA_ variables.
[[nodiscard]] bool ties_to_mpi_launcher(std::string_view variable);

struct MpiAccess {
    // The number that the PMI socket's descriptor has in the worker, or -1 if the agent does not offer PMI.
    int pmi_descriptor = -1;
    // The NAME=VALUE entries that libpmix provides for the worker. There are none if the agent does not offer PMIx.
    std::vector<std::string> pmix;
    std::string directory;        // The directory for Open MPI's shared-memory files.
    bool oversubscribed = false;  // Whether the node has more workers than CPUs.
};

// Removes the variables of any outer MPI launcher from a worker's `environment` (NAME=VALUE entries), and adds the
// variables that connect the worker's MPI library to this agent.
void set_mpi_variables(std::vector<std::string>& environment, const MpiAccess& access, const RankPlace& place,
                       int workers);

}  // namespace ddl::plan
