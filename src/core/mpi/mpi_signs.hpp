// Decides from what /proc shows whether a process has started MPI without a launcher, and when to look again.
//
// Pure. Called by run::scan_for_mpi(). A loaded MPI library alone is no sign: some builds of PyTorch link one and never
// call it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"

namespace ddl::core {

enum class MpiLibrary : std::uint8_t {
    kNone,
    kMpi,        // see shows_mpi_init()
    kBootstrap,  // NVSHMEM's PMI client, which is loaded only to be used
};

[[nodiscard]] MpiLibrary mpi_library_at(std::string_view path);

// `pagemap`: the entries of /proc/PID/pagemap for the zero-initialised data of an MPI library, which MPI_Init fills.
[[nodiscard]] bool shows_mpi_init(std::string_view pagemap, std::size_t page_bytes);

// Whether `environment`, as in /proc/PID/environ, leads to a launcher by a NAME=VALUE that is not among `ignored`.
[[nodiscard]] bool has_mpi_launcher(std::string_view environment, const std::vector<std::string>& ignored);

// `age`: for how long the workers have been watched. `cpu_time`: what that has cost so far.
[[nodiscard]] Duration pause_between_mpi_scans(Duration age, Duration cpu_time);

}  // namespace ddl::core
