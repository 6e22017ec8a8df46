#include "base/slurm_job.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "base/node_list.hpp"
#include "base/slurm_queue.hpp"
#include "base/text.hpp"

namespace ddl {

std::optional<SlurmJob> parse_slurm_job(std::string_view answer) {
    constexpr std::size_t kMaxListedNodes = 1U << 20U;
    std::map<std::string_view, std::string_view> fields;
    for (const std::string_view word : split(split(answer, '\n').front(), ' ')) {
        if (const std::size_t equals = word.find('='); equals != std::string_view::npos && !word.ends_with("=(null)")) {
            fields.emplace(word.substr(0, equals), word.substr(equals + 1));
        }
    }
    if (!fields.contains("JobState")) {
        return std::nullopt;
    }
    const auto nodes_in = [&fields](std::string_view name) {
        return expand_node_list(fields[name], kMaxListedNodes).value_or(std::vector<std::string>());
    };
    const bool was_preempted = !fields["PreemptTime"].empty() && fields["PreemptTime"] != "None";
    const std::optional<Duration> limit = parse_slurm_duration(fields["TimeLimit"]);
    const std::optional<Duration> used = parse_slurm_duration(fields["RunTime"]);
    SlurmJob job{.is_running = fields["JobState"] == "RUNNING",
                 .was_ended_by_slurm = fields["Reason"] == "TimeLimit" || was_preempted,
                 .restarts = static_cast<int>(
                     std::clamp<std::int64_t>(parse_integer(fields["Restarts"]).value_or(0), 0, INT16_MAX)),
                 .time_left = limit && used ? std::optional(*limit - *used) : std::nullopt,
                 .partition = std::string(fields["Partition"]),
                 .nodes = nodes_in("NodeList"),
                 .excluded_nodes = nodes_in("ExcNodeList"),
                 .required_nodes = nodes_in("ReqNodeList"),
                 .needs_features = !fields["Features"].empty()};
    if (fields["BatchFlag"] == "0") {
        job.why_not_requeueable = "Slurm requeues only jobs that were submitted with sbatch";
    } else if (fields["Requeue"] == "0") {
        job.why_not_requeueable = "it was submitted without sbatch's --requeue";
    }
    return job;
}

std::vector<std::string> sinfo_command(const SlurmJob& job) {
    return {"sinfo", "--noheader", "--Node", "--partition=" + job.partition, "--format=%N %T %G %f"};
}

std::vector<std::string> replaceable_nodes(const SlurmJob& job, const std::vector<std::string>& sick,
                                           std::string_view sinfo) {
    std::set<std::string, std::less<>> taken(job.nodes.begin(), job.nodes.end());
    taken.insert(job.excluded_nodes.begin(), job.excluded_nodes.end());
    std::map<std::string_view, std::string> kind_of_node;
    std::map<std::string, int> spares_of_kind;
    for (const std::string_view line : split(sinfo, '\n')) {
        if (const std::vector<std::string_view> words = split(line, ' '); words.size() >= 4) {
            // The GPUs are followed by their sockets, as in "gpu:a100:4(S:0-1)".
            const std::string kind =
                std::string(words[2].substr(0, words[2].find('('))).append(job.needs_features ? words[3] : "");
            const bool is_in_service = !starts_with_any(words[1], {"down", "drain", "fail", "future", "inval"});
            if (kind_of_node.emplace(words[0], kind).second && is_in_service && !taken.contains(words[0])) {
                ++spares_of_kind[kind];
            }
        }
    }
    std::vector<std::string> replaceable;
    for (const std::string& node : sick) {
        const auto kind = kind_of_node.find(node);
        if (std::ranges::count(job.required_nodes, node) == 0 &&
            (kind_of_node.empty() || (kind != kind_of_node.end() && spares_of_kind[kind->second]-- > 0))) {
            replaceable.push_back(node);
        }
    }
    return replaceable;
}

}  // namespace ddl
