#include "core/mpi/mpi_signs.hpp"

#include <algorithm>
#include <chrono>

#include "base/text.hpp"
#include "plan/program/mpi_choice.hpp"
#include "wire/words.hpp"

namespace ddl::core {

MpiLibrary mpi_library_at(std::string_view path) {
    const std::string_view name = path.substr(path.rfind('/') + 1);
    if (name.starts_with("nvshmem_bootstrap_pmi")) {
        return MpiLibrary::kBootstrap;
    }
    return plan::is_mpi_library(name) ? MpiLibrary::kMpi : MpiLibrary::kNone;
}

// Open MPI 4 and 5, MPICH 3 to 5 and Intel MPI touch at most 12 KiB when they are loaded and asked for their state and
// version, and at least 72 KiB in MPI_Init.
bool shows_mpi_init(std::string_view pagemap, std::size_t page_bytes) {
    constexpr std::size_t kTouchedByInit = std::size_t{32} << 10U;
    constexpr std::uint64_t kPresentOrSwapped = std::uint64_t{3} << 62U;  // proc_pid_pagemap(5)
    std::size_t touched = 0;
    for (std::size_t page = 0; page < pagemap.size() / wire::kWordBytes; ++page) {
        touched += (wire::word_at(pagemap, page) & kPresentOrSwapped) != 0 ? page_bytes : 0;
    }
    return touched >= kTouchedByInit;
}

// Only the variables that locate a server count. Scripts often set PMI's rank or size by hand, without any launcher.
bool has_mpi_launcher(std::string_view environment, const std::vector<std::string>& ignored) {
    return std::ranges::any_of(split(environment, '\0'), [&ignored](std::string_view variable) {
        const std::string_view name = variable.substr(0, variable.find('='));
        return (name == "PMI_FD" || name == "PMI_PORT" || name == "PMIX_NAMESPACE") &&
               std::ranges::find(ignored, variable) == ignored.end();
    });
}

Duration pause_between_mpi_scans(Duration age, Duration cpu_time) {
    constexpr Duration kMinPause = std::chrono::milliseconds(2);
    constexpr Duration kMaxPause = std::chrono::seconds(5);
    constexpr int kAgePerPause = 100;
    constexpr Duration kFreeCpuTime = std::chrono::milliseconds(50);
    constexpr int kAgePerCpuTime = 100;
    return std::max(std::clamp(age / kAgePerPause, kMinPause, kMaxPause),
                    (cpu_time - kFreeCpuTime) * kAgePerCpuTime - age);
}

}  // namespace ddl::core
