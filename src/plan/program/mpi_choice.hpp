// Decides whether the agent acts as the workers' MPI launcher, and with which protocol (PMI or PMIx). The decision
// depends on --mpi and on the libraries that the program links.
//
// run::with_mpi() calls choose_mpi() after make_plan(). This file does no I/O itself, and inspects files through
// MpiFacts. With --mpi=auto a launch is never refused; an MPI library that cannot be supported only causes a note. If a
// program uses MPI without linking it, run::MpiWatch detects that at run time.
#pragma once

#include <algorithm>
#include <array>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

struct LinkedLibrary {
    std::string name;  // The name under which the library is linked, such as "libmpi.so.40".
    std::string path;  // The library's path. It is empty if the library was not found, or was not searched for.
};

struct MpiFacts {
    // Returns the libraries that a program links, directly or indirectly. The list is empty if the file is no program.
    std::function<std::vector<LinkedLibrary>(const std::string& path)> libraries;
    // Returns the path at which the dynamic loader would find a library, or an empty string if it would not find it.
    std::function<std::string(const std::string& name)> find_library;
};

// Completes plan.mpi, and may add notes to the plan. Fails if the agent cannot provide what --mpi explicitly asks for.
[[nodiscard]] Result<void> choose_mpi(LaunchPlan& plan, const HostFacts& host, const MpiFacts& facts);

// Whether run::MpiWatch should watch the workers' use of MPI. That is the case if the job has several workers, and
// either --mpi=auto has found no MPI library in the program, or --mpi explicitly turns MPI on.
[[nodiscard]] bool needs_mpi_watch(const LaunchPlan& plan);

// Whether `name`, a file name without a directory, is the name of an MPI library.
[[nodiscard]] inline bool is_mpi_library(std::string_view name) {
    // Cray's MPI libraries are named after a compiler, as in libmpi_gnu_123.so.12. Before Cray's release 8, their names
    // began with libmpich_.
    constexpr std::array kBeginnings{"libmpi.so",   "libmpich.so",  "libmpi_abi.so", "libmpi_ibm.so", "libmpi_mt.so",
                                     "libmpi_gnu",  "libmpi_cray",  "libmpi_intel",  "libmpi_nvidia", "libmpi_amd",
                                     "libmpi_aocc", "libmpich_gnu", "libmpich_cray", "libmpich_intel"};
    return std::ranges::any_of(kBeginnings, [name](const char* beginning) { return name.starts_with(beginning); });
}

// Returns `name` if it has a slash, and otherwise the program of that name in `folders`, which is a value of PATH.
[[nodiscard]] std::string program_path(const HostFacts& host, const std::string& folders, const std::string& name);

// Returns the value that the workers will inherit for the environment variable `name`. A value from --env overrides the
// launcher's own environment.
[[nodiscard]] std::string inherited_value(const LaunchPlan& plan, const HostFacts& host, const std::string& name);

}  // namespace ddl::plan
