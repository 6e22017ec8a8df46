// Tells the processes and connections of a worker from those outside the job, for hang detection.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <vector>

#include "os/procfs.hpp"

namespace ddl::run {

struct TreeProcess {
    os::ProcessFacts facts;
    // Whether the process belongs to an experiment tracker (wandb). A tracker samples the machine even while the
    // training hangs, so only its network uploads count as work.
    bool is_tracker = false;
};

// Returns the worker and its descendants. The process that runs the user's program comes first. The
// list is empty if the worker is gone.
[[nodiscard]] std::vector<TreeProcess> read_worker_tree(pid_t worker);

// Returns the processes that descend from none of the `workers`, as far as the agent may look into them. A background
// process whose parent has exited is among them, because no inspection covers it.
[[nodiscard]] std::vector<pid_t> processes_outside(const std::vector<pid_t>& workers);

// Returns wire::Activity::peers_hash. A connection to a peer has an ephemeral port at both ends, and leads neither to
// the store nor to a helper of an agent, such as its server for MPI.
[[nodiscard]] int hash_of_peers(const std::vector<TreeProcess>& tree, std::uint16_t store_port);

}  // namespace ddl::run
