#include "core/mpi/open_mpi_report.hpp"

#include "base/text.hpp"

namespace ddl::core {

bool reports_separate_world(std::string_view lists, int world_size, bool has_outer_launcher) {
    constexpr std::string_view kBeforeSize = "(out of a total of ";
    for (std::size_t at = lists.find(kBeforeSize); at != std::string_view::npos;) {
        lists.remove_prefix(at + kBeforeSize.size());
        at = lists.find(kBeforeSize);
        const std::string_view list = lists.substr(0, at);
        const auto size = parse_integer(list.substr(0, list.find(')'))).value_or(world_size);
        const bool by_mpirun = list.find("\norte_ess_jobid=") != std::string_view::npos;  // version 5 leaves no mark
        if (size != world_size && (has_outer_launcher || (size == 1 && !by_mpirun))) {
            return true;
        }
    }
    return false;
}

}  // namespace ddl::core
