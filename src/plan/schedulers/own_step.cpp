#include "plan/schedulers/own_step.hpp"

#include <algorithm>
#include <array>

#include "base/message.hpp"
#include "base/slurm_step.hpp"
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

bool is_defined(const HostFacts& host, std::string_view name) {
    return lookup(host.environment, name).found;
}

// Returns the smallest and the largest count of a variable such as SLURM_TASKS_PER_NODE, or zeros if it is unreadable.
std::ranges::minmax_result<int> range_of_counts(const HostFacts& host, std::string_view name) {
    return std::ranges::minmax(
        expand_slurm_counts(lookup(host.environment, name).value, kMaxNodes).value_or(std::vector{0}));
}

// Returns the fewest GPUs that the job has on a node with GPUs, or 0 if it has none. The variable describes only the
// node that runs the script, and an salloc shell has none. scontrol prints " GRES=gpu:a100:2(IDX:0-1)" for each node.
std::int64_t fewest_gpus(const HostFacts& host) {
    if ((is_defined(host, "SLURMD_NODENAME") && !is_defined(host, "SLURM_GPUS")) || !host.answer_of) {
        return parse_integer(lookup(host.environment, "SLURM_GPUS_ON_NODE").value).value_or(0);
    }
    const std::string job(lookup(host.environment, "SLURM_JOB_ID").value);
    const std::string answer = host.answer_of({"scontrol", "--details", "--oneliner", "show", "job", job});
    std::vector<std::int64_t> counts;
    for (const std::string_view word : split(answer, ' ')) {
        const std::string_view resource = word.substr(0, word.find('('));
        if (resource.starts_with("GRES=gpu:")) {
            counts.push_back(parse_integer(resource.substr(resource.rfind(':') + 1)).value_or(0));
        }
    }
    return counts.empty() ? 0 : std::ranges::min(counts);
}

// Returns the number of nodes that the step will have. Of a range such as "2-4", srun takes as many as it can.
std::int64_t nodes_of_step(const Allocation& allocation, const StepOptions& options) {
    const std::string typed = options.value("--nodes").value_or("");
    const std::int64_t nodes = parse_integer(split(typed, '-').back()).value_or(allocation.nodes);
    return std::clamp<std::int64_t>(nodes, 1, allocation.nodes);
}

bool gives_number_of_tasks(const StepOptions& options) {
    constexpr std::array kNames = {"--ntasks",         "--ntasks-per-node",   "--tasks-per-node",
                                   "--ntasks-per-gpu", "--ntasks-per-socket", "--gpus-per-task"};
    return std::ranges::any_of(kNames, [&options](const char* name) { return options.value(name).has_value(); });
}

// Many scripts ask for their CPUs as tasks. A worker for each of those would make several workers share a GPU.
bool has_more_tasks_than_gpus(std::int64_t nodes, const HostFacts& host) {
    const bool asks_per_node = is_defined(host, "SLURM_NTASKS_PER_NODE");
    const bool asks_for_tasks = asks_per_node || is_defined(host, "SLURM_NTASKS");
    const bool pairs_them = is_defined(host, "SLURM_GPUS_PER_TASK") || is_defined(host, "SLURM_NTASKS_PER_GPU");
    std::int64_t tasks = range_of_counts(host, "SLURM_TASKS_PER_NODE").max;
    if (!asks_per_node) {  // srun puts all of the job's tasks on the step's nodes, however few those are.
        const std::int64_t total = parse_integer(lookup(host.environment, "SLURM_NTASKS").value).value_or(0);
        tasks = std::max(tasks, total / nodes + (total % nodes > 0 ? 1 : 0));
    }
    if (!asks_for_tasks || pairs_them || tasks < 2) {
        return false;
    }
    const std::int64_t gpus = fewest_gpus(host);
    return gpus > 0 && gpus < tasks;
}

// Gives each node one task with all of the node's CPUs and GPUs. A typed number of CPUs was meant for a single worker,
// so it is dropped.
void use_one_task_per_node(std::int64_t nodes, const HostFacts& host, StepOptions& options) {
    std::vector<std::string>& args = options.for_srun;
    std::erase_if(args, [](const std::string& option) {
        return option.starts_with("--cpus-per-task=") || option.starts_with("--cpus-per-gpu=");
    });
    const int cpus = std::max(1, range_of_counts(host, "SLURM_JOB_CPUS_PER_NODE").min);
    args.insert(args.begin(), {"--ntasks=" + std::to_string(nodes), "--ntasks-per-node=1",
                               "--cpus-per-task=" + std::to_string(cpus), "--gpu-bind=none"});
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

Result<std::optional<OwnStep>> plan_own_step(const Requested& requested, const std::optional<StepOptions>& typed,
                                             const std::vector<std::string>& args, const HostFacts& host) {
    const std::optional<Allocation> allocation = allocation_of(host);
    if (!allocation || requested.program.empty()) {
        return std::optional<OwnStep>();
    }
    const TypedJob job = read_typed_job(requested);
    const bool leaves_size = job.leaves_size_to_scheduler && !names_hosts(requested);
    if (!typed && (allocation->nodes == 1 || !leaves_size || job.names_place())) {
        return std::optional<OwnStep>();
    }
    if (!leaves_size) {  // Each of srun's tasks would run the whole job.
        return fail_with_remedy(
            "options of srun or mpirun cannot stand in a command that gives its own workers, nodes, hosts or launcher",
            "remove one or the other, or keep srun and put ddlaunch behind it");
    }
    // The agents end the job themselves. A site's KillOnBadExit would only cut their last snapshots and hooks short.
    OwnStep step{{"srun", "--kill-on-bad-exit=0"}, ""};
    if (!allocation->srun_option.empty()) {
        step.command.push_back(allocation->srun_option);
    }
    StepOptions options = typed.value_or(StepOptions{});
    const bool counts_workers = options.value("--ntasks") || (options.is_of_mpirun && gives_number_of_tasks(options));
    if (!is_defined(host, "SLURM_HET_SIZE")) {
        const std::int64_t nodes = nodes_of_step(*allocation, options);
        add_total_of_mpirun(nodes, options);
        if (!gives_number_of_tasks(options) && has_more_tasks_than_gpus(nodes, host)) {
            use_one_task_per_node(nodes, host, options);
            step.note = allocation->name + " has more tasks than GPUs, so there is one worker for each GPU; for one " +
                        "in each task, put srun in front of ddlaunch";
        }
    }
    step.command.insert(step.command.end(), options.for_srun.begin(), options.for_srun.end());
    // ddlaunch takes a first argument of the form NAME=VALUE as a variable, which srun's --export cannot filter out.
    const std::string_view unit = counts_workers ? kWorkerForTask : kWorkerForGpu;
    step.command.insert(step.command.end(), {args.front(), std::string(kWorkerForVariable) + "=" + std::string(unit)});
    step.command.insert(step.command.end(), args.begin() + 1, args.end());
    return std::optional(step);
}

}  // namespace ddl::plan
