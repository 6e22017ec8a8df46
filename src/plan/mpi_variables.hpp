// --mpi, and the variables by which an MPI library finds its launcher.
//
// Pure. parse_mpi() is called by make_plan(), the rest by run::MpiRound and --dry-run, and only where MPI is served:
// other workers see none of these variables.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// "auto", "on", "pmi", "pmix" or "off".
[[nodiscard]] Result<MpiPlan> parse_mpi(std::string_view text);

// Whether NAME=VALUE ties a process to the mpirun or srun that has started it. Settings of the user do not.
[[nodiscard]] bool ties_to_mpi_launcher(std::string_view variable);

struct MpiAccess {
    int pmi_descriptor = -1;        // in the worker; -1: PMI is not served
    std::vector<std::string> pmix;  // NAME=VALUE from libpmix; empty: PMIx is not served
    std::string directory;          // for Open MPI's shared memory
    bool oversubscribed = false;    // there are more workers than cpus
};

// Replaces the ties to another launcher in a worker's environment (NAME=VALUE) with those to this agent.
void set_mpi_variables(std::vector<std::string>& environment, const MpiAccess& access, const RankPlace& place,
                       int workers);

}  // namespace ddl::plan
