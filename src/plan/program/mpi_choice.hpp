// Whether the agent serves MPI, and with which protocol: decided by --mpi and by the libraries that the program links.
//
// Pure: looks at files through MpiFacts. Called by run::with_mpi() after make_plan(). Detection never refuses a launch:
// what it cannot serve gets a note. MPI that is not among the libraries is left to run::MpiWatch.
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
    std::string name;  // as it is asked for: "libmpi.so.40"
    std::string path;  // empty: not found, or not looked for
};

struct MpiFacts {
    // What a program links, also through other libraries; nothing for a file that is no program.
    std::function<std::vector<LinkedLibrary>(const std::string& path)> libraries;
    // The path at which the loader would find a library; empty: nowhere.
    std::function<std::string(const std::string& name)> find_library;
};

// Completes plan.mpi, and adds notes. Error: what --mpi asks for cannot be served.
[[nodiscard]] Result<void> choose_mpi(LaunchPlan& plan, const HostFacts& host, const MpiFacts& facts);

// Whether several workers run a program in which --mpi=auto has found no MPI, or for which the flag asks for MPI.
[[nodiscard]] bool needs_mpi_watch(const LaunchPlan& plan);

// `name`: of a file, without its folder.
[[nodiscard]] inline bool is_mpi_library(std::string_view name) {
    // Cray's are named after a compiler, as in libmpi_gnu_123.so.12, and began with libmpich_ before release 8.
    constexpr std::array kBeginnings{"libmpi.so",   "libmpich.so",  "libmpi_abi.so", "libmpi_ibm.so", "libmpi_mt.so",
                                     "libmpi_gnu",  "libmpi_cray",  "libmpi_intel",  "libmpi_nvidia", "libmpi_amd",
                                     "libmpi_aocc", "libmpich_gnu", "libmpich_cray", "libmpich_intel"};
    return std::ranges::any_of(kBeginnings, [name](const char* beginning) { return name.starts_with(beginning); });
}

// The value that the workers will find.
[[nodiscard]] std::string inherited_value(const LaunchPlan& plan, const HostFacts& host, const std::string& name);

}  // namespace ddl::plan
