#include "plan/schedulers/own_step.hpp"

#include <algorithm>

#include "base/message.hpp"
#include "base/node_list.hpp"
#include "base/text.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/hosts/remote_plan.hpp"
#include "plan/schedulers/platform.hpp"
#include "plan/schedulers/typed_job.hpp"

namespace ddl::plan {
namespace {

std::optional<Allocation> allocation_of(const HostFacts& host) {
    const Platform platform = read_platform(host, false).value_or(Platform{});
    const auto* allocation = std::get_if<Allocation>(&platform);
    return allocation == nullptr ? std::nullopt : std::optional(*allocation);
}

// Returns the number of nodes that the step will have. Of a range such as "2-4", srun takes as many as it can.
std::int64_t nodes_of_step(const Allocation& allocation, const StepOptions& options) {
    const std::string typed = options.value("--nodes").value_or("");
    const std::int64_t nodes = parse_integer(split(typed, '-').back()).value_or(allocation.nodes);
    return std::clamp<std::int64_t>(nodes, 1, allocation.nodes);
}

// mpirun starts its count of ranks on every node, whereas srun takes --ntasks-per-node only as a limit.
void add_total_of_mpirun(std::int64_t nodes, StepOptions& options) {
    const Result<int> each = parse_count(options.value("--ntasks-per-node").value_or(""), 1, kMaxWorkersPerNode);
    if (options.is_of_mpirun && each && !options.value("--ntasks")) {
        options.for_srun.push_back("--ntasks=" + std::to_string(nodes * *each));
    }
}

}  // namespace

bool is_in_allocation(const HostFacts& host) {
    return allocation_of(host).has_value();
}

bool is_outside_allocation(const HostFacts& host) {
    const std::string_view list = lookup(host.environment, "SLURM_JOB_NODELIST").value;
    if (list.empty() || lookup(host.environment, "SLURMD_NODENAME").found ||
        lookup(host.environment, "SLURM_STEP_ID").found) {
        return false;
    }
    const auto is_this_host = [&host](const std::string& node) {
        return first_label(node) == first_label(host.host_name) || node == "localhost";
    };
    const Result<std::vector<std::string>> nodes = expand_node_list(list, kMaxNodes);
    return nodes && std::ranges::none_of(*nodes, is_this_host) && is_in_allocation(host);
}

Result<std::optional<OwnStep>> plan_own_step(const Requested& requested, const std::optional<StepOptions>& typed,
                                             const std::vector<std::string>& args, const HostFacts& host) {
    const std::optional<Allocation> allocation = allocation_of(host);
    if (!allocation || requested.program.empty()) {
        return std::optional<OwnStep>();
    }
    const TypedJob job = read_typed_job(requested);
    const bool leaves_size = job.leaves_size_to_scheduler && !names_hosts(requested);
    const bool has_all_nodes_here = allocation->nodes == 1 && !is_outside_allocation(host);
    if (!typed && (has_all_nodes_here || !leaves_size || job.names_place())) {
        return std::optional<OwnStep>();
    }
    if (!leaves_size) {  // Each of srun's tasks would run the whole job.
        return fail_with_remedy(
            "options of srun or mpirun cannot stand in a command that gives its own workers, nodes, hosts or launcher",
            "remove one or the other, or keep srun and put ddlaunch behind it");
    }
    // The agents end the job themselves. A site's KillOnBadExit would only cut their last snapshots and hooks short.
    OwnStep step{{"srun", "--kill-on-bad-exit=0"}};
    if (!allocation->srun_option.empty()) {
        step.command.push_back(allocation->srun_option);
    }
    StepOptions options = typed.value_or(StepOptions{});
    const bool counts_workers = options.value("--ntasks") || options.is_of_mpirun;
    if (!lookup(host.environment, "SLURM_HET_SIZE").found) {
        add_total_of_mpirun(nodes_of_step(*allocation, options), options);
    }
    step.command.insert(step.command.end(), options.for_srun.begin(), options.for_srun.end());
    // ddlaunch takes a first argument of the form NAME=VALUE as a variable, which srun's --export cannot filter out.
    const std::string_view unit = counts_workers ? kWorkerForTask : kWorkerForGpu;
    step.command.insert(step.command.end(), {args.front(), std::string(kWorkerForVariable) + "=" + std::string(unit)});
    step.command.insert(step.command.end(), args.begin() + 1, args.end());
    return std::optional(step);
}

}  // namespace ddl::plan
