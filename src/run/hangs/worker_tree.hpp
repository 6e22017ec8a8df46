// Lists a worker's processes for hang detection.
#pragma once

#include <sys/types.h>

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

}  // namespace ddl::run
