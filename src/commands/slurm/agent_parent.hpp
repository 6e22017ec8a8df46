// Waits for the agent that this process has forked for --requeue, and passes signals on to it, SIGTERM only once.
//
// In the job's first task, await_agent() also warns if the job cannot be requeued, and stops the job before its time
// limit. It asks Slurm for the limit again before that stop, since the limit may have been raised.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"

namespace ddl::commands {

inline constexpr Duration kSlurmCommandLimit = std::chrono::seconds(20);

struct ParentOptions {
    pid_t agent = -1;
    std::vector<std::string> show_job;  // The command that describes the job. It is empty in all tasks but the first.
    std::string step;                   // The step to stop, such as "8.0". It is empty in a batch script.
    Duration end_notice{};              // The job stops this long before its limit. With 0, it runs into the limit.
};

struct AgentEnd {
    int exit_code = 0;
    bool was_killed = false;
    bool had_stop_signal = false;
};

// Prints a line of ddlaunch on stderr. The parent of the agent has no console to print it through.
void tell_user(const std::string& line);

// Blocks until the agent has ended. The signals stay blocked afterwards, so a requeue cannot end this process.
[[nodiscard]] Result<AgentEnd> await_agent(const ParentOptions& options);

}  // namespace ddl::commands
