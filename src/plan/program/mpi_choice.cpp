#include "plan/program/mpi_choice.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <string_view>

#include "base/text.hpp"
#include "plan/mpi_variables.hpp"
#include "plan/program/program_check.hpp"

namespace ddl::plan {
namespace {

using Libraries = std::vector<LinkedLibrary>;

constexpr std::string_view kPmixLibrary = "libpmix.so.2";  // of PMIx 2 to 6
constexpr std::size_t kMaxWrappedCandidates = 16;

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
    return first_named(libraries, {"libmpi.so", "libmpich.so", "libmpi_abi.so", "libmpi_ibm.so", "libmpi_mt.so"});
}

// MPICH, MVAPICH and Intel MPI share the version 12, which Open MPI 1.10 had, too. MPICH may be built for PMIx alone.
void choose_protocols(const LinkedLibrary& library, const Libraries& all, MpiPlan& mpi) {
    const bool open_mpi = first_named(all, {"libopen-pal", "libmpi.so.40", "libmpi.so.20", "libmpi_ibm"}) != nullptr;
    mpi.pmi = !open_mpi;
    mpi.pmix = open_mpi || first_named(all, {kPmixLibrary}) != nullptr;
    mpi.reason = "the program links " + library.name;
}

std::string program_path(const HostFacts& host, const std::string& folders, const std::string& name) {
    return name.find('/') == std::string::npos ? find_in_path(host, folders, name) : name;
}

// The one that the program loads is sure to understand it. The next best lies in the same installation.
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

std::vector<std::string_view> words_of_command(std::string_view text) {
    constexpr std::string_view kBetween = " \t\n\"';&|()=";
    std::vector<std::string_view> words;
    for (std::size_t at = text.find_first_not_of(kBetween); at != std::string_view::npos;) {
        const std::size_t end = text.find_first_of(kBetween, at);
        words.push_back(text.substr(at, end - at));
        at = text.find_first_not_of(kBetween, end);
    }
    return words;
}

bool starts_mpi_itself(std::string_view word) {
    const std::string_view name = word.substr(word.rfind('/') + 1);
    return name.starts_with("mpirun") || name.starts_with("mpiexec") || name == "srun" || name == "orterun" ||
           name == "prterun" || name == "horovodrun";
}

bool imports_mpi4py(std::string_view script) {
    return std::ranges::any_of(split(script, '\n'), [](std::string_view line) {
        return line.starts_with("from mpi4py") || line.starts_with("import mpi4py");
    });
}

// Only a guess, good for a note: "./solve links libmpi.so.40". Empty if nothing looks like MPI.
std::string wrapped_mpi(const LaunchPlan& plan, const MpiFacts& facts, const std::string& program) {
    const bool python = !plan.program.python_source.empty();
    const std::string script = facts.script(python ? plan.program.target : program);
    if (plan.program.target == "mpi4py" || imports_mpi4py(script)) {
        return plan.program.target + " uses mpi4py";
    }
    const std::string text = python ? "" : join(plan.program.argv, " ") + "\n" + script;
    const std::vector<std::string_view> words = words_of_command(text);
    if (std::ranges::any_of(words, starts_mpi_itself)) {
        return "";
    }
    std::set<std::string_view> seen = {plan.program.argv.front()};
    for (const std::string_view word : words) {
        const bool is_script = word.ends_with(".py");
        if ((!is_script && word.find('/') == std::string_view::npos) || word.starts_with('#') ||
            seen.size() > kMaxWrappedCandidates || !seen.insert(word).second) {
            continue;
        }
        const std::string path(word);
        if (is_script && imports_mpi4py(facts.script(path))) {
            return path + " uses mpi4py";
        }
        const Libraries linked = is_script ? Libraries() : facts.libraries(path);
        if (const LinkedLibrary* mpi = mpi_among(linked); mpi != nullptr && mpi->direct) {
            return path + " links " + mpi->name;
        }
    }
    return "";
}

// A lone worker is a world of one without help, and can then use MPI_Comm_spawn.
bool is_lone_worker(const LaunchPlan& plan, const HostFacts& host) {
    return plan.workers == 1 && plan.rendezvous.max_nodes == 1 &&
           std::ranges::none_of(host.environment, ties_to_mpi_launcher) &&
           !lookup(host.environment, "SLURM_STEP_ID").found;
}

}  // namespace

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
        return {};
    }
    if (mpi.detect ? is_lone_worker(plan, host) : !mpi.served()) {
        return {};
    }
    const std::string program = program_path(host, inherited_value(plan, host, "PATH"), plan.program.argv.front());
    const Libraries linked = plan.program.python_source.empty() ? facts.libraries(program) : Libraries();
    if (const LinkedLibrary* library = mpi_among(linked); mpi.detect && library != nullptr) {
        choose_protocols(*library, linked, mpi);
    } else if (mpi.detect) {
        const bool several = plan.workers > 1 || plan.rendezvous.max_nodes > 1;
        if (const std::string found = several ? wrapped_mpi(plan, facts, program) : ""; !found.empty()) {
            plan.notes.push_back(printable(found) + ", but the workers will not form one MPI world without --mpi=on; " +
                                 "--mpi=off silences this note");
        }
        return {};
    }
    if (plan.rendezvous.max_nodes > 1 && plan.worker_store == WorkerStore::kWorker) {
        const std::string why = "MPI on several nodes needs the agent's store, which --worker-store=worker turns off";
        if (!mpi.detect) {
            return fail(mpi.reason + ": " + why);
        }
        plan.notes.push_back("each worker will be a separate MPI world: " + why);
        mpi = {};
    }
    return mpi.pmix ? provide_pmix(plan, host, facts, linked) : Result<void>();
}

}  // namespace ddl::plan
