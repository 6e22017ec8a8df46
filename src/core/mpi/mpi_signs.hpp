// Decides from what /proc shows whether a process has started MPI without a launcher, and when to look again.
//
// run::scan_for_mpi() calls these functions, which do no I/O. A loaded MPI library alone proves nothing, because some
// builds of PyTorch link one and never call it.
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
    kMpi,        // an MPI library; shows_mpi_init() tells whether the process has initialised it
    kBootstrap,  // NVSHMEM's PMI client, which is loaded only to be used
};

[[nodiscard]] MpiLibrary mpi_library_at(std::string_view path);

// Whether the process has called MPI_Init, which writes to much of the MPI library's zero-initialised data. `pagemap`
// holds the entries of /proc/PID/pagemap for that data.
[[nodiscard]] bool shows_mpi_init(std::string_view pagemap, std::size_t page_bytes);

// Whether `environment`, in the format of /proc/PID/environ, tells MPI how to reach a launcher's PMI or PMIx server.
// NAME=VALUE entries that are listed in `ignored` do not count.
[[nodiscard]] bool has_mpi_launcher(std::string_view environment, const std::vector<std::string>& ignored);

// Returns how long to pause before the next scan. `age` is how long the workers have been watched, and `cpu_time` is
// what the scans have cost so far.
[[nodiscard]] Duration pause_between_mpi_scans(Duration age, Duration cpu_time);

}  // namespace ddl::core
