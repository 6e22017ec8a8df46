// What a scheduler (Slurm, or an mpirun) says about the job, put where nobody has said anything else.
//
// Called by make_plan() before anything is derived: the values become settings like those of PET_* variables, blamed by
// the variable's name, so that every later rule and refusal holds for them as well. What was typed or set by PET_* and
// DDL_* wins. Pure. Refuses what could only end in waiting: a batch script of several nodes, several tasks on a node,
// more nodes than there are.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"
#include "plan/host_facts.hpp"

namespace ddl::plan {

struct Scheduler {
    Requested requested;              // with the scheduler's values
    std::string start_line;           // "from Slurm step 123.0: 4 nodes, endpoint n1:20412"; on the first node only
    std::string node_name;            // empty: the host's
    std::optional<int> order;         // place of this node in the scheduler's list
    std::string order_variable;       // who says so
    std::optional<int> own_endpoint;  // which of its endpoints is this node's, -1 for none; unset: not the scheduler's
    std::int64_t job_ends = 0;        // seconds since 1970; 0: not known
    bool slurm_step = false;          // srun has started this process
    int nodes = 0;                    // that it has started with this one, itself included; 0: not known
    std::string switches{};           // above this node, from the top; empty: not known
    std::vector<std::string> node_names{};  // that it has started, in its order; empty: not known
    bool one_console = false;               // it shows the output of all nodes in one place
};

[[nodiscard]] Result<Scheduler> ask_scheduler(const Requested& typed, const HostFacts& host);

}  // namespace ddl::plan
