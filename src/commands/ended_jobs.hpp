// What `ddlaunch status` says about earlier launches when it finds no running job.
//
// The texts are for people and go to stderr, so scripts see what they would see without records. A record never proves
// that a job is over now, so each is shown with its time and its node.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/message_layout.hpp"
#include "base/result.hpp"
#include "plan/subcommands.hpp"

namespace ddl::commands {

struct EndedJobs {
    // What the command's word is. A word that is also the name of a node on record counts as kOther.
    enum class Word : std::uint8_t { kOther, kId, kStartOfId };

    Word word = Word::kOther;
    std::string text{};  // It is empty if no record fits the command.
};

// As in Git, the start of an id needs four characters. Shorter words are often the names of hosts.
[[nodiscard]] bool is_start_of_id(const std::string& word, const std::string& id);

// Pure. `texts` are the records, the newest first.
[[nodiscard]] EndedJobs describe_ended_jobs(const plan::AskJob& command, const std::vector<std::string>& texts,
                                            TerminalStyle style = {});

// The same for this user's records. Blocks for at most two seconds, also if the home directory hangs.
[[nodiscard]] Result<EndedJobs> ask_ended_jobs(const plan::AskJob& command,
                                               const std::vector<std::string>& environment);

}  // namespace ddl::commands
