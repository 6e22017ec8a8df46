// Finds the processes of a worker that are prepared for a signal that ddlaunch forwards. The signal would kill the
// worker's other processes.
//
// run::Workers calls it. It only reads /proc, and sends no signal.
#pragma once

#include <sys/types.h>

#include <vector>

namespace ddl::os {

[[nodiscard]] bool is_fatal_by_default(int signal);

// Returns those descendants of this process that are in one of the process groups `groups`, and that catch, block,
// await or ignore the signal. The processes in `spared` and their descendants are left out.
[[nodiscard]] std::vector<pid_t> processes_prepared_for(int signal, const std::vector<pid_t>& groups,
                                                        const std::vector<pid_t>& spared);

}  // namespace ddl::os
