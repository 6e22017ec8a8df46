#include "plan/program/mpi_choice.hpp"

#include <algorithm>
#include <array>
#include <string_view>

#include "plan/mpi_variables.hpp"
#include "plan/program/program_check.hpp"

namespace ddl::plan {
namespace {

using Libraries = std::vector<LinkedLibrary>;

constexpr std::string_view kPmixLibrary = "libpmix.so.2";  // PMIx releases 2 to 6 all use this library name.

const LinkedLibrary* first_named(const Libraries& libraries, std::initializer_list<std::string_view> beginnings) {
    for (const LinkedLibrary& library : libraries) {
        for (const std::string_view beginning : beginnings) {
            if (library.name.starts_with(beginning)) {
                return &library;
            }
        }
    }
    return nullptr;
}

const LinkedLibrary* mpi_among(const Libraries& libraries) {
    const auto found = std::ranges::find_if(libraries, is_mpi_library, &LinkedLibrary::name);
    return found == libraries.end() ? nullptr : &*found;
}

// Chooses PMIx for Open MPI, and PMI for all other MPI libraries. The name libmpi.so.12 does not identify the library,
// because MPICH, MVAPICH, Intel MPI and Open MPI 1.10 all use it, so libopen-pal is looked for too. A program that
// links libpmix also gets PMIx, because MPICH may be built to use only PMIx.
void choose_protocols(const LinkedLibrary& library, const Libraries& all, MpiPlan& mpi) {
    const bool open_mpi = first_named(all, {"libopen-pal", "libmpi.so.40", "libmpi.so.20", "libmpi_ibm"}) != nullptr;
    mpi.pmi = !open_mpi;
    mpi.pmix = open_mpi || first_named(all, {kPmixLibrary}) != nullptr;
    mpi.reason = "the program links " + library.name;
}

// Returns the path of the libpmix that the agent should load. The best choice is the library that the program links,
// which is certainly compatible. Next comes one that is installed beside the MPI library, the program or mpirun, and
// last the one that the dynamic loader finds.
std::string find_pmix(const LaunchPlan& plan, const HostFacts& host, const MpiFacts& facts, const Libraries& linked) {
    if (const LinkedLibrary* own = first_named(linked, {kPmixLibrary}); own != nullptr && !own->path.empty()) {
        return own->path;
    }
    const LinkedLibrary* const mpi = mpi_among(linked);
    const std::string folders = inherited_value(plan, host, "PATH");
    const std::array<std::pair<std::string, const char*>, 3> neighbours = {
        {{mpi == nullptr ? "" : mpi->path, "/"},
         {program_path(host, folders, plan.program.argv.front()), "/../lib/"},
         {find_in_path(host, folders, "mpirun"), "/../lib/"}}};
    for (const auto& [file, step] : neighbours) {
        std::string path = file.substr(0, file.rfind('/')) + step + std::string(kPmixLibrary);
        if (!file.empty() && host.probe(path).exists) {
            return path;
        }
    }
    return facts.find_library(std::string(kPmixLibrary));
}

Result<void> provide_pmix(LaunchPlan& plan, const HostFacts& host, const MpiFacts& facts, const Libraries& linked) {
    MpiPlan& mpi = plan.mpi;
    const std::string named(lookup(host.environment, "DDLAUNCH_PMIX_LIBRARY").value);
    mpi.pmix_library = named.empty() ? find_pmix(plan, host, facts, linked) : named;
    if (!mpi.pmix_library.empty() && host.probe(mpi.pmix_library).exists) {
        return {};
    }
    const std::string missing = "Open MPI needs " + (named.empty() ? std::string(kPmixLibrary) : named) +
                                ", which was not found; install it (apt-get install libpmix2), or set "
                                "DDLAUNCH_PMIX_LIBRARY to its path";
    if (!mpi.detect && !mpi.pmi) {
        return fail(mpi.reason + ": " + missing);
    }
    mpi.pmix = false;
    plan.notes.push_back(mpi.pmi ? "only MPICH and its derivatives will form one world: " + missing
                                 : "each worker will be a separate MPI world: " + missing);
    return {};
}

// Whether the job has a single worker and runs under neither mpirun nor srun. Such a worker needs no MPI launcher: MPI
// initializes it as a world of size 1, in which MPI_Comm_spawn works.
bool is_lone_worker(const LaunchPlan& plan, const HostFacts& host) {
    return plan.workers == 1 && plan.rendezvous.max_nodes == 1 &&
           std::ranges::none_of(host.environment, ties_to_mpi_launcher) &&
           !lookup(host.environment, "SLURM_STEP_ID").found;
}

}  // namespace

std::string program_path(const HostFacts& host, const std::string& folders, const std::string& name) {
    return name.find('/') == std::string::npos ? find_in_path(host, folders, name) : name;
}

std::string inherited_value(const LaunchPlan& plan, const HostFacts& host, const std::string& name) {
    std::string value(lookup(host.environment, name).value);
    for (const Variable& variable : plan.inherited_environment) {
        if (variable.name == name) {
            value = variable.value;
        }
    }
    return value;
}

Result<void> choose_mpi(LaunchPlan& plan, const HostFacts& host, const MpiFacts& facts) {
    MpiPlan& mpi = plan.mpi;
    if (plan.program.argv.empty() || plan.test.when == NodeTest::kOnly) {
        mpi = {};
        mpi.detect = false;
        return {};
    }
    if (mpi.detect ? is_lone_worker(plan, host) : !mpi.served()) {
        return {};
    }
    const std::string program = program_path(host, inherited_value(plan, host, "PATH"), plan.program.argv.front());
    const Libraries linked = plan.program.python_source.empty() ? facts.libraries(program) : Libraries();
    if (const LinkedLibrary* library = mpi_among(linked); mpi.detect && library != nullptr) {
        choose_protocols(*library, linked, mpi);
        // These libraries indicate Cray's MPI, which does not use the PMI wire protocol that the agent offers.
        if (first_named(linked, {"libpals.so", "libalpsutil.so"}) != nullptr) {
            mpi.pmi = mpi.pmix = false;
            plan.notes.push_back(mpi.reason +
                                 ", which takes its MPI world only from srun or Cray's mpiexec; start the "
                                 "program with one of those, or link it with MPICH or Open MPI");
            return {};
        }
    } else if (mpi.detect && !mpi.served()) {
        return {};
    }
    if (plan.rendezvous.max_nodes > 1 && plan.worker_store == WorkerStore::kWorker) {
        const std::string why = "MPI on several nodes needs the agent's store, which --worker-store=worker turns off";
        if (!mpi.detect) {
            return fail(mpi.reason + ": " + why);
        }
        plan.notes.push_back("each worker will be a separate MPI world: " + why);
        mpi.pmi = mpi.pmix = false;
    }
    return mpi.pmix ? provide_pmix(plan, host, facts, linked) : Result<void>();
}

bool needs_mpi_watch(const LaunchPlan& plan) {
    const bool may_hide_mpi = plan.mpi.detect ? plan.mpi.reason.empty() : plan.mpi.served();
    return may_hide_mpi && (plan.workers > 1 || plan.rendezvous.max_nodes > 1);
}

}  // namespace ddl::plan
