// Compares the commands of two launches. The comparison ignores what may change between launches of the same training,
// such as timestamps, job ids and the master's address.
//
// These functions do no I/O. A *label* is the value of a flag such as --run_name or --output_dir, which names a run but
// does not affect its results.
#pragma once

#include <set>
#include <span>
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

// Whether a record of any release has the arguments `now`, which come from comparable_arguments().
[[nodiscard]] bool are_same_arguments(std::span<const std::string> recorded, std::span<const std::string> now);
// Does the same for two launches, and ignores the names of hosts.
[[nodiscard]] bool are_same_arguments(const Description& earlier, const Description& now);
// Returns a clause that shows the earlier and the present command.
[[nodiscard]] std::string argument_difference(std::vector<std::string> earlier, std::vector<std::string> now);
// Whether a path looks like a checkpoint, rather than like data or a scratch folder. `text` has its flag before it.
[[nodiscard]] bool speaks_of_checkpoint(std::string_view text);
// Replaces the name of a host by "?". A name without a digit stays, since it may be an ordinary word.
[[nodiscard]] std::string without_host(std::string text, const std::string& host);

// Returns the arguments without the program's own flag for resuming from its newest state, such as `--resume` or
// `--resume=auto`. The flag is kept if it names a particular checkpoint or step.
[[nodiscard]] std::vector<std::string> without_resume_switch(std::vector<std::string> arguments);

// Whether `recorded` is the command of a child of Python's multiprocessing that has the same arguments as `now`.
// Release 0.4.0 recorded such a child's own command (`-c ...`) in place of the script's name.
[[nodiscard]] bool is_child_command_of(const std::vector<std::string>& recorded, const std::vector<std::string>& now);

// Replaces each digit of a timestamp by "?". A date without a time of day stays, since it may select the data.
[[nodiscard]] std::string without_timestamps(std::string text);
// Whether the two launches have the same arguments, apart from timestamps and the scheduler's job id. In the value of a
// flag such as --run_name, three to six pairs of digits also count as a timestamp.
[[nodiscard]] bool differ_only_in_time_or_job(const Description& one, const Description& other);
[[nodiscard]] bool differ_only_in_labels(const Description& one, const Description& other);

}  // namespace ddl::state
