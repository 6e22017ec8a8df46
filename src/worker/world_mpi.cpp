#include <algorithm>

#include "base/mpi_family.hpp"
#include "base/slurm_step.hpp"
#include "worker/world_sources.hpp"
#include "worker/world_variables.hpp"

namespace ddl::worker {
namespace {

using ddlaunch::EnvironmentError;
using ddlaunch::World;
using ddlaunch::WorldSource;

constexpr const MpiFamily& kOpenMpi = kMpiFamilies.front();

// With those names for its place on the node of which there is one.
RankNames names_of(const MpiFamily& family) {
    const MpiLocalNames* local = family.on_a_node.data();
    for (const MpiLocalNames& names : family.on_a_node) {
        if (names.rank != nullptr && any_of({names.rank, names.size})) {
            local = &names;
            break;
        }
    }
    return {family.rank, family.size, local->rank, local->size};
}

Names all_of(const RankNames& names) {
    return {names.rank, names.size, names.local_rank, names.local_size};
}

// One process needs no rank. The variables of a node alone may be somebody else's.
bool is_under(const MpiFamily& family) {
    if (family.size == nullptr) {
        return false;
    }
    const bool alone = !variable(family.rank) && text_of(family.size) == "1";
    return !alone && any_of({family.rank, family.size, family.on_a_node[0].rank, family.on_a_node[0].size});
}

// The same in all processes of the job, another in the next job (FNV-1a); on the grid of Slurm's steps.
std::uint16_t port_of(const std::string& job) {
    std::uint32_t hash = 2166136261U;
    for (const char letter : job) {
        hash = (hash ^ static_cast<unsigned char>(letter)) * 16777619U;
    }
    return slurm_port(0, hash);
}

void derive_master(World& world) {
    if (take_master(world, "mpirun must pass on both (-x or -env), or neither")) {
        return;
    }
    if (world.nodes != 1) {
        throw EnvironmentError(
            "mpirun has started ranks on several nodes, but rank 0's address is unknown: set MASTER_ADDR (the host of "
            "rank 0) and MASTER_PORT, and have mpirun pass them on");
    }
    if (world.job_id.empty()) {
        throw EnvironmentError(
            "mpirun provides neither rank 0's address nor a job id (OMPI_MCA_ess_base_jobid, PMIX_NAMESPACE): set "
            "MASTER_ADDR=127.0.0.1 and MASTER_PORT to a free port");
    }
    world.master_addr = "127.0.0.1";
    world.master_port = port_of(world.job_id);
    world.master_derived = true;
}

World from_mpi(const RankNames& names, WorldSource source) {
    need_all(all_of(names), "start the program with mpirun, or unset them all");
    World world;
    take_ranks(names, world);
    world.source = source;
    world.nodes = world.local_world_size == world.world_size ? 1 : 0;
    world.job_id = variable("OMPI_MCA_ess_base_jobid").value_or(text_of("PMIX_NAMESPACE"));
    derive_master(world);
    return world;
}

}  // namespace

bool under_open_mpi() {
    return is_under(kOpenMpi);
}

World from_open_mpi() {
    return from_mpi(names_of(kOpenMpi), WorldSource::kOpenMpi);
}

bool under_mpich() {
    return std::any_of(kMpiFamilies.begin() + 1, kMpiFamilies.end(), is_under);
}

World from_mpich() {
    const MpiFamily* family = std::find_if(kMpiFamilies.begin() + 1, kMpiFamilies.end(), is_under);
    return from_mpi(names_of(*family), WorldSource::kMpich);
}

void refuse_unknown_size() {
    for (const MpiFamily& family : kMpiFamilies) {
        if (family.size == nullptr && variable(family.rank) && text_of(family.rank) != "0") {
            throw EnvironmentError(std::string(family.rank) + "=" + text_of(family.rank) +
                                   ", but no variable says how many ranks there are: set RANK, WORLD_SIZE, "
                                   "MASTER_ADDR and MASTER_PORT");
        }
    }
}

}  // namespace ddl::worker
