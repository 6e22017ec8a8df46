// What `ddlaunch status` says about earlier launches when it finds no running job.
//
// The texts are for people and go to stderr, so scripts see what they would see without records. A record never proves
// that a job is over now, so each is shown with its time and its node.
#pragma once

#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/subcommands.hpp"

namespace ddl::commands {

// Pure. `texts` are the records, the newest first. Returns nothing if none fits the command.
[[nodiscard]] std::string ended_jobs_text(const plan::AskJob& command, const std::vector<std::string>& texts);

// The same for this user's records. Blocks for at most two seconds, also if the home directory hangs.
[[nodiscard]] Result<std::string> ask_ended_jobs(const plan::AskJob& command,
                                                 const std::vector<std::string>& environment);

}  // namespace ddl::commands
