// What mpirun's variables say about this process: which of how many it is, and how many of them share its node.
//
// Pure: NAME=VALUE texts in, values or one line out. Called by ask_scheduler(). An mpirun names no host, so the place
// where the nodes meet cannot come from here.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace ddl::plan {

struct MpiProcess {
    std::string_view launcher;      // "Open MPI"
    std::string_view one_per_node;  // what to type for it: "--map-by ppr:1:node"
    std::string_view rank_variable;
    std::string_view size_variable;
    int rank = 0;
    int size = 1;            // 0: it does not say
    int local_size = 1;      // 1 where nobody says
    bool by_starter = true;  // an mpirun has set them, not a resource manager that speaks PMI, too

    friend bool operator==(const MpiProcess&, const MpiProcess&) = default;
};

// By the table of base/mpi_family.hpp. A rank without a size, or the reverse, is refused: half a place is none. But a
// size of 1 says all there is to say.
[[nodiscard]] Result<std::optional<MpiProcess>> read_mpi(const std::vector<std::string>& environment);

}  // namespace ddl::plan
