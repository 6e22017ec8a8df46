// The agent's side of a start from another host: `ddlaunch --from-starter`.
//
// Called by main before anything else. With that one flag it reads the job from standard input (wire/starter_job.hpp),
// or from the file that --from-starter=FILE names, enters the folder, puts the variables into this process's
// environment, and moves the input away so that workers cannot read it; blocks until the job is there or the input
// ends. With --tell-agent=FILE:BYTE it passes a signal to the agent that was started with that file, and ends the
// process; with --address-for=HOST,... it prints by which address those hosts reach this one. With any other command
// line it does nothing.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "os/fd.hpp"
#include "plan/schedulers/step_options.hpp"

namespace ddl::commands {

struct Orders {
    std::vector<std::string> words;  // the command line to obey; the first is the name that ddlaunch was called by
    os::Fd lifeline;                 // rest of the input: bytes that stop the job; its end: the starter is gone
    std::optional<plan::StepOptions> step_options{};  // of srun or mpirun, which main has taken out of `words`
};

[[nodiscard]] Result<Orders> take_orders(std::vector<std::string> words);

}  // namespace ddl::commands
