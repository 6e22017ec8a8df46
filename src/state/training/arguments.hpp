// Compares the arguments of two launches. They must be equal, apart from secrets, the names of the job's hosts, and a
// few flags that say where a rank runs (docs/reference/trainings.md).
//
// These functions do no I/O.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "state/format/record.hpp"

namespace ddl::state {

// Returns the arguments without the flags that say where a rank runs, and with their secrets hidden. `job_sizes`
// holds the job's number of ranks and its number of nodes. A flag such as --world-size is removed only if it has one of
// those values.
[[nodiscard]] std::vector<std::string> comparable_arguments(const std::vector<std::string>& arguments,
                                                            const std::set<std::string>& job_sizes);

// These return what a record holds, which has digests in place of secrets (base/secrets.hpp). Applying them twice
// changes nothing, so they also serve for reading the record of a release that stored secrets in clear.
[[nodiscard]] std::string recorded_identity(const std::string& identity);
[[nodiscard]] Description recorded_description(Description description);

// Whether an argument or an identity of the `earlier` record equals `now`, which has its secrets hidden too.
[[nodiscard]] bool is_same_text(const TrainingRecord& earlier, const std::string& recorded, const std::string& now);
// With `ignores_job`, each launch's arguments may also quote the id of its own scheduler job.
[[nodiscard]] bool are_same_arguments(const TrainingRecord& earlier, const Description& now, bool ignores_job = false);
// Returns a digest of the launch's declared name, array index and arguments, without the names of its hosts.
[[nodiscard]] std::uint64_t digest_of_command(const Description& launch);
// Returns a clause that shows the earlier and the present command.
[[nodiscard]] std::string argument_difference(std::vector<std::string> earlier, std::vector<std::string> now);

// Replaces `word` by "?" wherever no digit adjoins it, so that "node1" does not match a part of "node12".
[[nodiscard]] std::string without_word(std::string text, const std::string& word);

}  // namespace ddl::state
