// Parses what scontrol says about a job, and what sinfo says about the nodes that the job could get.
//
// These functions do no I/O. --requeue runs the commands, which any user may.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"

namespace ddl {

struct SlurmJob {
    bool is_running = false;
    bool was_ended_by_slurm = false;  // It has reached its time limit, or was preempted.
    int restarts = 0;
    std::string why_not_requeueable{};
    std::optional<Duration> time_left{};
    std::string partition{};
    std::vector<std::string> nodes{};
    std::vector<std::string> excluded_nodes{};
    std::vector<std::string> required_nodes{};
    bool needs_features = false;
};

// Parses the output of `scontrol --oneliner show job ID`. Returns nullopt if it describes no job.
[[nodiscard]] std::optional<SlurmJob> parse_slurm_job(std::string_view answer);

[[nodiscard]] std::vector<std::string> sinfo_command(const SlurmJob& job);

// Returns those of the `sick` nodes for which the output of sinfo_command() has another node. That node is in service,
// and has the same GPUs, and the same features if the job asks for any. Without an output, any node counts as
// replaceable that the job does not ask for by name.
[[nodiscard]] std::vector<std::string> replaceable_nodes(const SlurmJob& job, const std::vector<std::string>& sick,
                                                         std::string_view sinfo);

}  // namespace ddl
