#include "run/mpi/with_mpi.hpp"

#include "plan/program/mpi_choice.hpp"
#include "run/linked_libraries.hpp"

namespace ddl::run {

Result<plan::LaunchPlan> with_mpi(plan::LaunchPlan plan, const plan::HostFacts& host) {
    const std::string folders = plan::inherited_value(plan, host, "LD_LIBRARY_PATH");
    const plan::MpiFacts facts{std::bind_back(linked_libraries, folders), std::bind_back(find_library, folders)};
    if (const Result<void> chosen = plan::choose_mpi(plan, host, facts); !chosen) {
        return unexpected(chosen.error());
    }
    return plan;
}

}  // namespace ddl::run
