// Compares the commands of two launches, apart from what changes between launches of one training.
//
// Pure. A *label* is the value of a flag such as --run_name or --output_dir, which names a run and sets nothing.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "state/format/record.hpp"

namespace ddl::state {

// Leaves out the flags that say where a rank runs, and replaces secrets by digests. `job_sizes`: its
// numbers of ranks and of nodes.
[[nodiscard]] std::vector<std::string> comparable_arguments(const std::vector<std::string>& arguments,
                                                            const std::set<std::string>& job_sizes);

// Leaves out the program's own request to go on from its newest state, such as `--resume` or `--resume=auto`. A request
// that names a checkpoint or a step stays.
[[nodiscard]] std::vector<std::string> without_resume_switch(std::vector<std::string> arguments);

// For a child of Python's multiprocessing, release 0.4.0 recorded the child's own command in place of the script.
[[nodiscard]] bool is_child_command_of(const std::vector<std::string>& recorded, const std::vector<std::string>& now);

// Replaces each digit of a timestamp by "?". A date without a time of day stays, since it may select the data.
[[nodiscard]] std::string without_timestamps(std::string text);
// In a label, any six or more digits in pairs count as a time too.
[[nodiscard]] bool differ_only_in_time_or_job(const Description& one, const Description& other);
[[nodiscard]] bool differ_only_in_labels(const Description& one, const Description& other);

}  // namespace ddl::state
