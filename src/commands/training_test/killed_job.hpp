// Runs a training as a job of this launcher on this machine, kills one of its workers, and gathers what then happens.
//
// `ddlaunch test --training` calls run_killed_job(), and judgement.hpp judges the evidence. The call blocks until the
// job has ended, for at most three minutes. SIGINT, SIGTERM and SIGHUP end this process only after the job and its
// files are gone.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "commands/training_test/judgement.hpp"
#include "plan/host_facts.hpp"
#include "run/children/command.hpp"

namespace ddl::commands::training_test {

// A callback that prepares the training program. It receives a new, empty folder in which it may create files, and
// returns the end of the launcher's command line: any further flags, the program and its arguments.
using ProgramMaker = std::function<Result<std::vector<std::string>>(const std::string& folder)>;

// Runs the job, kills a worker, and returns the evidence. `launch` holds the start of the command line (the launcher
// and its first flags) and the environment; `make_program` supplies the rest of the command line.
[[nodiscard]] JobEvidence run_killed_job(run::CommandRequest launch, const ProgramMaker& make_program,
                                         const plan::HostFacts& host);

}  // namespace ddl::commands::training_test
