// Builds the report about earlier launches that `ddlaunch status` prints when it finds no running job.
//
// The report is made from the records that launches leave on disk. It is meant for people and goes to stderr, so stdout
// is the same with and without records. A record never proves that the job has ended on all nodes by now, so each
// record is shown with its time and its node.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/message_layout.hpp"
#include "base/result.hpp"
#include "plan/subcommands.hpp"

namespace ddl::commands {

struct EndedJobs {
    // What the job argument of `ddlaunch status` has matched in the records: a full job id, a prefix of an id, or
    // neither. An argument that is also the name of a recorded node counts as kOther.
    enum class Word : std::uint8_t { kOther, kId, kStartOfId };

    Word word = Word::kOther;
    std::string text{};  // The report to print. It is empty if no record matches the command.
};

// Whether `word` is an accepted abbreviation of the job id `id`. As in Git, a prefix needs at least four characters,
// because shorter words are often host names.
[[nodiscard]] bool is_start_of_id(const std::string& word, const std::string& id);

// Describes the recorded launches that match `command`. `texts` holds the contents of the record files, with the newest
// first. This function does no I/O.
[[nodiscard]] EndedJobs describe_ended_jobs(const plan::AskJob& command, const std::vector<std::string>& texts,
                                            TerminalStyle style = {});

// Reads this user's launch records from disk, and describes those that match `command`. The call blocks for at most two
// seconds, even if the file system of the home directory hangs.
[[nodiscard]] Result<EndedJobs> ask_ended_jobs(const plan::AskJob& command,
                                               const std::vector<std::string>& environment);

}  // namespace ddl::commands
