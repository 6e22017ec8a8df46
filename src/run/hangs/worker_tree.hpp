// Lists a worker's processes for the watch on hangs.
#pragma once

#include <sys/types.h>

#include <vector>

#include "os/procfs.hpp"

namespace ddl::run {

struct TreeProcess {
    os::ProcessFacts facts;
    // An experiment tracker samples the machine all the time, whatever the training does. Only its uploads count.
    bool is_tracker = false;
};

// Returns the worker and its descendants, with the worker's program first (os::program_of). It is empty if the worker
// is gone.
[[nodiscard]] std::vector<TreeProcess> read_worker_tree(pid_t worker);

}  // namespace ddl::run
