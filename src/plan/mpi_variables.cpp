#include "plan/mpi_variables.hpp"

#include <algorithm>
#include <array>

#include "plan/host_facts.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {
namespace {

// The prefixes of the NAME=VALUE entries that connect an MPI process to the launcher that started it. I_MPI_PMI and
// I_MPI_PMI_LIBRARY are included because they make Intel MPI use Slurm's PMI library.
constexpr auto kLauncherTies = std::to_array<std::string_view>({"PMI_",
                                                                "PMIX_",
                                                                "OMPI_COMM_WORLD_",
                                                                "OMPI_WORLD_",
                                                                "OMPI_UNIVERSE_SIZE=",
                                                                "OMPI_APP_CTX_NUM_PROCS=",
                                                                "OMPI_NUM_APP_CTX=",
                                                                "OMPI_FIRST_RANKS=",
                                                                "OMPI_ARGV=",
                                                                "OMPI_COMMAND=",
                                                                "OMPI_FILE_LOCATION=",
                                                                "OMPI_MCA_ess",
                                                                "OMPI_MCA_orte_",
                                                                "OMPI_MCA_num_procs=",
                                                                "PRTE_LAUNCHED=",
                                                                "MPI_LOCALRANKID=",
                                                                "MPI_LOCALNRANKS=",
                                                                "MV2_COMM_WORLD_",
                                                                "HYDI_",
                                                                "I_MPI_PMI=",
                                                                "I_MPI_PMI_LIBRARY="});
constexpr auto kPmixSettings = std::to_array<std::string_view>({"PMIX_MCA_", "PMIX_INSTALL_PREFIX=", "PMIX_PREFIX="});

void replace_variable(std::vector<std::string>& environment, const std::string& variable) {
    const std::string_view name = std::string_view(variable).substr(0, variable.find('=') + 1);
    std::erase_if(environment, [name](const std::string& other) { return other.starts_with(name); });
    environment.push_back(variable);
}

void suggest_variable(std::vector<std::string>& environment, const std::string& name, const std::string& value) {
    if (!lookup(environment, name).found) {
        environment.push_back(name + "=" + value);
    }
}

void set_pmi_variables(std::vector<std::string>& environment, const MpiAccess& access, const RankPlace& place,
                       int workers) {
    environment.push_back("PMI_FD=" + std::to_string(access.pmi_descriptor));
    environment.push_back("PMI_RANK=" + std::to_string(place.rank));
    environment.push_back("PMI_SIZE=" + std::to_string(place.world_size));
    environment.push_back("MPI_LOCALRANKID=" + std::to_string(place.local_rank));
    environment.push_back("MPI_LOCALNRANKS=" + std::to_string(workers));
    // If both PMI and PMIx are offered, newer MPICH releases refuse to choose, so select PMI-1 for them.
    if (!access.pmix.empty()) {
        suggest_variable(environment, "MPIR_CVAR_PMI_VERSION", "1");
    }
}

void set_pmix_variables(std::vector<std::string>& environment, const MpiAccess& access, const RankPlace& place,
                        int workers) {
    for (const std::string& variable : access.pmix) {
        replace_variable(environment, variable);
    }
    // Programs read the following OMPI_COMM_WORLD_ variables to choose a GPU before they call MPI_Init.
    environment.push_back("OMPI_COMM_WORLD_RANK=" + std::to_string(place.rank));
    environment.push_back("OMPI_COMM_WORLD_SIZE=" + std::to_string(place.world_size));
    environment.push_back("OMPI_COMM_WORLD_LOCAL_RANK=" + std::to_string(place.local_rank));
    environment.push_back("OMPI_COMM_WORLD_NODE_RANK=" + std::to_string(place.local_rank));
    environment.push_back("OMPI_COMM_WORLD_LOCAL_SIZE=" + std::to_string(workers));
    // The next three settings turn off defaults of Open MPI 4. It would otherwise run each process as a world of size 1
    // under an unknown launcher, contact Slurm inside a job step, and bind each process to a core. (See orte/mca/schizo
    // and orte/mca/ess in the sources of Open MPI 4.1.)
    replace_variable(environment, "OMPI_MCA_schizo=ompi");
    replace_variable(environment, "OMPI_MCA_pmix=^s1,s2,cray,flux,isolated");
    environment.emplace_back("OMPI_MCA_orte_bound_at_launch=1");
    for (const std::string component : {"btl_vader", "btl_sm", "osc_sm", "osc_rdma", "osc_ucx"}) {
        suggest_variable(environment, "OMPI_MCA_" + component + "_backing_directory", access.directory);
    }
    // Make each rank print its own error messages, instead of sending them to the launcher.
    suggest_variable(environment, "OMPI_MCA_opal_base_help_aggregate", "0");
    if (access.oversubscribed) {
        suggest_variable(environment, "OMPI_MCA_mpi_yield_when_idle", "1");
    }
}

}  // namespace

Result<MpiPlan> parse_mpi(std::string_view text) {
    MpiPlan mpi;
    mpi.detect = text == "auto";
    mpi.pmi = text == "on" || text == "pmi";
    mpi.pmix = text == "on" || text == "pmix";
    if (!mpi.detect && !mpi.served() && text != "off") {
        return fail(quoted(text) + " is not auto, on, pmi, pmix or off");
    }
    mpi.reason = mpi.detect ? "" : "--mpi=" + std::string(text);
    return mpi;
}

bool ties_to_mpi_launcher(std::string_view variable) {
    const auto begins = [variable](std::string_view name) {
        return variable.starts_with(name);
    };
    return std::ranges::any_of(kLauncherTies, begins) && std::ranges::none_of(kPmixSettings, begins);
}

void set_mpi_variables(std::vector<std::string>& environment, const MpiAccess& access, const RankPlace& place,
                       int workers) {
    std::erase_if(environment, ties_to_mpi_launcher);
    if (access.pmi_descriptor >= 0) {
        set_pmi_variables(environment, access, place, workers);
    }
    if (!access.pmix.empty()) {
        set_pmix_variables(environment, access, place, workers);
    }
}

}  // namespace ddl::plan
