// Describes which ranks of a round run on which node. MPI libraries must be told that before they start.
//
// The coordinator's assignment names only this node's ranks, so every node contributes a record, and all derive the
// same layout from the records. run::MpiRound, core::MpiWorld and the PMIx process use this code, which does no I/O.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "wire/mpi_record.hpp"

namespace ddl::core {

struct MpiNode {
    int first_rank = 0;
    int workers = 0;
    std::string host;  // made unique, because MPI treats nodes with the same host name as one node
};

struct MpiLayout {
    std::string name;            // the name of this round's MPI world, which is the same on all nodes
    std::vector<MpiNode> nodes;  // sorted by first_rank
    std::size_t own = 0;

    [[nodiscard]] int size() const {
        return nodes.back().first_rank + nodes.back().workers;
    }
    [[nodiscard]] const MpiNode& here() const {
        return nodes[own];
    }
};

// Builds the layout from kName and kNode records, which may come in any order. Fails if the nodes' ranks have a gap or
// an overlap, or if this node is missing.
[[nodiscard]] Result<MpiLayout> make_mpi_layout(const std::vector<wire::MpiRecord>& records, int own_first_rank);

// Returns the value of PMI_process_mapping, such as "(vector,(0,2,4))" for two nodes of four ranks. Returns an empty
// string if that would be too long for a PMI value. MPICH then exchanges host names instead.
[[nodiscard]] std::string pmi_process_mapping(const MpiLayout& layout);

}  // namespace ddl::core
