#include "plan/schedulers/slurm.hpp"

#include <algorithm>
#include <numeric>
#include <optional>
#include <set>
#include <string_view>

#include "base/node_list.hpp"
#include "base/slurm_step.hpp"
#include "base/slurm_topology.hpp"
#include "base/text.hpp"
#include "plan/devices/devices.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/host_facts.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

namespace {

constexpr const char* kGpusOfTask = "CUDA_VISIBLE_DEVICES";

class Variables {
public:
    explicit Variables(const std::vector<std::string>& environment) : environment_(environment) {
    }

    [[nodiscard]] std::string_view text(std::string_view name) const {
        return lookup(environment_, name).value;
    }
    // Of two names for one thing: the older one is all that early releases have.
    [[nodiscard]] std::string_view text(std::string_view name, std::string_view older) const {
        return text(name).empty() ? text(older) : text(name);
    }

    // A number that a step cannot do without.
    [[nodiscard]] Result<int> number(const std::string& name, int least, int most) const {
        const std::string_view value = text(name);
        if (value.empty()) {
            return missing(name);
        }
        const Result<int> count = parse_count(value, least, most);
        return count ? count : fail(name + ": " + count.error().message);
    }

    static unexpected<Error> missing(const std::string& name) {
        return fail(name +
                    ": is not set, though SLURM_STEP_ID is; pass on all SLURM_* variables (into the container, through "
                    "sudo), or unset them and give --nnodes and --rdzv-endpoint");
    }

private:
    const std::vector<std::string>& environment_;
};

int count_or(std::string_view text, int otherwise) {
    return parse_count(text, 1, kMaxNodes).value_or(otherwise);
}

SlurmAllocation allocation(const Variables& variables, std::string_view job) {
    SlurmAllocation found;
    found.job = job;
    found.nodes = count_or(variables.text("SLURM_JOB_NUM_NODES", "SLURM_NNODES"), 1);
    found.components = count_or(variables.text("SLURM_HET_SIZE", "SLURM_PACK_SIZE"), 1);
    found.nodes = std::max(found.nodes, found.components);
    return found;
}

// "0,1", "0-3": how many ids; 0 for what cannot be read.
int count_ids(std::string_view text) {
    std::int64_t count = 0;
    for (const std::string_view part : split(text, ',')) {
        const std::vector<std::string_view> ends = split(part, '-');
        const auto first = parse_integer(ends.front());
        const auto last = parse_integer(ends.back());
        if (ends.size() > 2 || !first || !last || *last < *first || *last - *first >= kMaxWorkersPerNode) {
            return 0;
        }
        count += *last - *first + 1;
    }
    return count > kMaxWorkersPerNode ? 0 : static_cast<int>(count);
}

void read_gpus_of_step(const Variables& variables, SlurmStep& step) {
    if (const Result<int> count = parse_count(variables.text("SLURM_GPUS_ON_NODE"), 1, kMaxWorkersPerNode)) {
        step.gpus = *count;
        step.gpus_variable = "SLURM_GPUS_ON_NODE";
        return;
    }
    step.gpus = count_ids(variables.text("SLURM_STEP_GPUS"));
    step.gpus_variable = step.gpus > 0 ? "SLURM_STEP_GPUS" : "";
}

int count_visible_gpus(const Variables& variables) {
    return static_cast<int>(
        visible_devices(std::string(variables.text(kGpusOfTask, "ROCR_VISIBLE_DEVICES")), {}).size());
}

// --gpus-per-task and --gpu-bind can give the task fewer GPUs than its step has on the node.
void keep_visible_gpus(const Variables& variables, SlurmStep& step) {
    const int visible = count_visible_gpus(variables);
    if (visible > 0 && visible < step.gpus) {
        step.gpus = visible;
        step.gpus_variable = kGpusOfTask;
    }
}

Result<void> read_nodes(const Variables& variables, SlurmStep& step) {
    constexpr const char* kList = "SLURM_STEP_NODELIST";
    const Result<int> count = variables.number("SLURM_STEP_NUM_NODES", 1, kMaxNodes);
    if (!count) {
        return unexpected(count.error());
    }
    if (variables.text(kList).empty()) {
        return Variables::missing(kList);
    }
    Result<std::vector<std::string>> names = expand_node_list(variables.text(kList), kMaxNodes);
    if (!names) {
        return fail(std::string(kList) + ": " + names.error().message);
    }
    step.nodes = std::move(*names);
    if (step.nodes.size() != static_cast<std::size_t>(*count)) {
        return fail(std::string(kList) + ": " + quoted(variables.text(kList)) + " names " +
                    std::to_string(step.nodes.size()) + " nodes, but SLURM_STEP_NUM_NODES says " +
                    std::to_string(*count));
    }
    return {};
}

// By name where Slurm tells it: the list holds these names, whatever the machine or its container is called.
Result<void> read_own_node(const Variables& variables, SlurmStep& step) {
    const auto named = std::find(step.nodes.begin(), step.nodes.end(), variables.text("SLURMD_NODENAME"));
    const Result<int> id = variables.number("SLURM_NODEID", 0, static_cast<int>(step.nodes.size()) - 1);
    if (named == step.nodes.end() && !id) {
        return unexpected(id.error());
    }
    step.node = named == step.nodes.end() ? *id : static_cast<int>(named - step.nodes.begin());
    return {};
}

// Chooses one of the `visible` GPUs for a task that shares them, as the tasks of a socket do with --gpu-bind=closest.
// Slurm does not say whether it has dealt the tasks to the sockets in blocks or in turn. The shift makes the choices of
// the tasks of a socket differ in both cases.
int choose_shared_gpu(int local_rank, int visible, int gpus_of_node) {
    const int sockets = gpus_of_node / visible;
    const int shift = local_rank / std::lcm(sockets, visible);
    return (local_rank + shift) % visible;
}

// Returns the count of --gpus-per-task, or 0. Before release 23.11, Slurm gives it in SLURM_GPUS_PER_TASK, as in
// "a100:2". Later releases give it in SLURM_TRES_PER_TASK, as in "cpu=4,gres/gpu:a100=2".
std::int64_t requested_gpus_per_task(const Variables& variables) {
    const std::string_view older = variables.text("SLURM_GPUS_PER_TASK");
    std::int64_t count = 0;
    for (const std::string_view entry : split(older.empty() ? variables.text("SLURM_TRES_PER_TASK") : older, ',')) {
        if (!older.empty() || starts_with_any(entry, {"gres/gpu:", "gres/gpu=", "gres:gpu:"})) {
            count += parse_count(entry.substr(entry.find_last_of(":=") + 1), 1, kMaxWorkersPerNode).value_or(0);
        }
    }
    return count;
}

// Finds the consecutive ranks around the task's own among those of its node, which SLURM_GTIDS lists. Without that
// variable, a node's ranks are taken to be consecutive, as they are by default.
void read_group_of_task(const Variables& variables, TaskPlace& task) {
    std::set<std::int64_t> ranks;
    for (const std::string_view rank : split(variables.text("SLURM_GTIDS"), ',')) {
        ranks.insert(parse_integer(rank).value_or(task.rank));
    }
    const auto is_here = [&ranks, &task](int rank) {
        const int place = task.local_rank + rank - task.rank;
        const bool is_listed = ranks.contains(rank) || std::ssize(ranks) != task.local_tasks;
        return is_listed && rank >= 0 && place >= 0 && place < task.local_tasks;
    };
    for (task.first_of_group = task.rank; is_here(task.first_of_group - 1);) {
        --task.first_of_group;
    }
    while (is_here(task.first_of_group + task.group_size)) {
        ++task.group_size;
    }
}

// `step.gpus` must still count all of the step's GPUs on the node.
void read_own_task(const Variables& variables, SlurmStep& step) {
    const auto counts = expand_slurm_counts(variables.text("SLURM_STEP_TASKS_PER_NODE"), step.nodes.size());
    if (step.tasks <= std::ssize(step.nodes) || !counts || counts->size() != step.nodes.size() ||
        std::accumulate(counts->begin(), counts->end(), std::int64_t{0}) != step.tasks) {
        return;
    }
    const int local_tasks = (*counts)[static_cast<std::size_t>(step.node)];
    const Result<int> rank = variables.number("SLURM_PROCID", 0, step.tasks - 1);
    const Result<int> local_rank = variables.number("SLURM_LOCALID", 0, local_tasks - 1);
    if (!rank || !local_rank) {
        return;
    }
    // A task that is alone on its node sees all GPUs there, so only the binding shows what the other nodes' tasks see.
    const std::string_view binding = variables.text("SLURM_TRES_BIND", "SLURM_GPU_BIND");
    const bool is_bound = binding.contains("single:") || binding.contains("map_gpu:");
    const int visible = count_visible_gpus(variables);
    const bool sees_request = visible > 0 && requested_gpus_per_task(variables) == visible && !binding.contains("none");
    step.gpus_per_task = sees_request && !variables.text(kGpusOfTask).empty() ? visible : 0;
    const bool sees_part = visible > 0 && visible < step.gpus;
    const bool has_own_gpus = sees_request || (sees_part && visible * local_tasks <= step.gpus) ||
                              (visible == 1 && (local_tasks > 1 || is_bound));
    if (sees_part && !has_own_gpus) {
        step.chosen_gpu = choose_shared_gpu(*local_rank, visible, step.gpus);
    }
    step.task = TaskPlace{*rank, *local_rank, local_tasks, step.node, static_cast<int>(counts->size()), has_own_gpus};
    read_group_of_task(variables, *step.task);
    step.tasks_per_node = *counts;
}

Result<SlurmPlace> read_step(const Variables& variables, std::string_view job, std::int64_t number) {
    const auto job_number = parse_integer(job);
    if (!job_number || *job_number < 1) {
        return fail("SLURM_JOB_ID: " + quoted(job) + " is not a job number, though SLURM_STEP_ID is set");
    }
    const Result<int> tasks = variables.number("SLURM_STEP_NUM_TASKS", 1, kMaxNodes * kMaxWorkersPerNode);
    if (!tasks) {
        return unexpected(tasks.error());
    }
    SlurmStep step;
    step.name = std::string(job) + "." + std::to_string(number);
    step.tasks = *tasks;
    step.port = slurm_port(static_cast<std::uint64_t>(*job_number), static_cast<std::uint64_t>(number));
    step.switches = slurm_switches([&variables](const char* name) { return variables.text(name); });
    step.job_ends = parse_integer(variables.text("SLURM_JOB_END_TIME")).value_or(0);
    read_gpus_of_step(variables, step);
    if (const Result<void> nodes = read_nodes(variables, step); !nodes) {
        return unexpected(nodes.error());
    }
    if (const Result<void> own = read_own_node(variables, step); !own) {
        return unexpected(own.error());
    }
    read_own_task(variables, step);
    keep_visible_gpus(variables, step);
    return step;
}

}  // namespace

Result<SlurmPlace> read_slurm(const std::vector<std::string>& environment, bool in_pty_shell) {
    const Variables variables(environment);
    const std::string_view job = variables.text("SLURM_JOB_ID", "SLURM_JOBID");
    const std::string_view step = variables.text("SLURM_STEP_ID", "SLURM_STEPID");
    if (job.empty() && step.empty()) {
        return SlurmPlace{};
    }
    const std::optional<std::int64_t> number = parse_integer(step);
    if (!number || !is_slurm_step(step)) {
        return SlurmPlace{allocation(variables, job)};
    }
    const int nodes = count_or(variables.text("SLURM_STEP_NUM_NODES"), 1);
    if (in_pty_shell && nodes > 1) {
        return SlurmPlace{SlurmAllocation{std::string(job), nodes, 1, true}};
    }
    Result<SlurmPlace> place = read_step(variables, job, *number);
    if (place && in_pty_shell) {
        std::get<SlurmStep>(*place).tasks = 1;  // whatever srun was told: the others have ended
        std::get<SlurmStep>(*place).task.reset();
    }
    return place;
}

}  // namespace ddl::plan
