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
    std::string host;
    int machine = -1;  // Nodes with the same number are Slurm tasks on one machine. It is -1 for any other node.
    std::string pmix_socket{};  // Only a machine's first task has one.
};

// What MPI takes for one node: its ranks share memory, and one PMIx process.
struct MpiMachine {
    std::string host;        // made unique, because MPI treats machines with the same host name as one
    std::vector<int> ranks;  // ascending
    std::string pmix_socket;
    std::size_t agents = 0;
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
    // Returns the machines in the order of their first ranks.
    [[nodiscard]] std::vector<MpiMachine> machines() const;
};

// Builds the layout from kName, kNode and kTask records, which may come in any order. Fails if the nodes' ranks have a
// gap or an overlap, or if this node is missing.
[[nodiscard]] Result<MpiLayout> make_mpi_layout(const std::vector<wire::MpiRecord>& records, int own_first_rank);

// Returns the index of the machine that runs `rank`.
[[nodiscard]] std::size_t machine_of(const std::vector<MpiMachine>& machines, int rank);

// Returns the value of PMI_process_mapping, such as "(vector,(0,2,4))" for two nodes of four ranks. Returns an empty
// string if that would be too long for a PMI value. MPICH then exchanges host names instead.
[[nodiscard]] std::string pmi_process_mapping(const MpiLayout& layout);

}  // namespace ddl::core
