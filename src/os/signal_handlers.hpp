// Finds the processes of a worker that are prepared for a forwarded signal, which would kill the others.
//
// run::Workers calls it. It only reads /proc, and sends no signal.
#pragma once

#include <sys/types.h>

#include <vector>

namespace ddl::os {

[[nodiscard]] bool is_fatal_by_default(int signal);

// Returns this process's descendants in `groups` that catch, block, await or ignore the signal. It
// leaves out those in `spared`, and all below them.
[[nodiscard]] std::vector<pid_t> processes_prepared_for(int signal, const std::vector<pid_t>& groups,
                                                        const std::vector<pid_t>& spared);

}  // namespace ddl::os
