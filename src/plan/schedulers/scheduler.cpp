#include "plan/schedulers/scheduler.hpp"

#include <algorithm>
#include <utility>

#include "base/message.hpp"
#include "base/plural.hpp"
#include "base/slurm_step.hpp"
#include "base/text.hpp"
#include "plan/flags/typed_command.hpp"
#include "plan/quoted.hpp"
#include "plan/rendezvous/rendezvous_derivation.hpp"
#include "plan/schedulers/own_step.hpp"
#include "plan/schedulers/platform.hpp"
#include "plan/schedulers/typed_job.hpp"
#include "plan/shell_words.hpp"

namespace ddl::plan {

namespace {

constexpr std::size_t kCandidates = 5;  // nodes of a group that may take over

// The rows of the table in the header; each includes what the earlier ones supply.
enum class Fit : std::uint8_t { kAlone, kNeedsMore, kMayHaveMore, kFits };

// Why the platform cannot make one job of the launchers that it has started.
struct Obstacle {
    std::string what;
    std::string remedy;  // empty: `what` names it
};

// ---- where the platform cannot form the job ---------------------------------------------------------------------

Obstacle obstacle_of(const Allocation& allocation, const Requested& typed) {
    return {allocation.name + " has " + counted_text(allocation.nodes, "node") +
                ", but this command runs on only one of them",
            allocation.starter + " " + typed_again(typed)};
}

// Describes the obstacle of a group that has several tasks on a node.
Obstacle shared_node_of(const TaskGroup& group) {
    const std::string tasks =
        group.node_names.empty()
            ? "started " + std::to_string(group.tasks_per_node) + " copies of ddlaunch on this node"
            : counted_text(group.tasks, "task") + " on " + counted_text(group.nodes, "node");
    return {group.name + " has " + tasks + ", but this command must run once per node",
            group.one_per_node + (group.task ? ", or a command without numbers of nodes and workers"
                                             : ", and --nproc-per-node for the number of workers")};
}

std::optional<Obstacle> obstacle_of(const TaskGroup& group, const TypedJob& job) {
    const std::string endpoint = "--rdzv-endpoint HOST:29400 with one of the hosts";
    if (group.tasks_per_node > 1) {
        return shared_node_of(group);
    }
    if (group.tasks == 0 && !job.nodes_said) {
        return Obstacle{group.name + " has started several copies of ddlaunch (" + group.index_variable + " is " +
                            std::to_string(group.index) + ") but does not say how many",
                        "--nnodes with their number" + (group.port == 0 ? ", and " + endpoint : "")};
    }
    if (group.port == 0 && !job.names_place()) {
        return Obstacle{group.name + " has started " + (group.tasks > 0 ? std::to_string(group.tasks) : "several") +
                            " copies of ddlaunch but provides no rendezvous endpoint",
                        endpoint};
    }
    return std::nullopt;
}

void note_alone(const Obstacle& obstacle, Requested& requested) {
    requested.notes.push_back(obstacle.what + "; ddlaunch runs a separate job on this node, as with " +
                              requested.alone_flag +
                              (obstacle.remedy.empty() ? "" : "; for one job across all nodes try " + obstacle.remedy));
}

// The other launchers run such a command on this node, so it runs here too.
Result<void> go_alone_or_refuse(const Obstacle& obstacle, const TypedJob& job, Requested& requested) {
    if (job.may_be_alone()) {
        note_alone(obstacle, requested);
        return {};
    }
    const bool own_line = requested.alone_flag == spelling(Flag::kStandalone);
    return fail(obstacle.what + (obstacle.remedy.empty() ? "" : "; try " + obstacle.remedy) + ", or " +
                requested.alone_flag + (own_line ? " or --nnodes 1" : "") + " for a separate job on this node");
}

// Every node would wait for the others until the join timeout.
Result<void> check_can_meet(const TaskGroup& group, const TypedJob& job, const Requested& typed) {
    if (!job.names_place() && job.nodes.min > group.nodes) {
        const std::string needed = std::to_string(job.nodes.min);
        return fail("--nnodes: " + needed + " nodes are needed, but " + group.name + " has " +
                    std::to_string(group.nodes) + "; try " +
                    (group.more_nodes.empty() ? "a job with more nodes" : group.more_nodes + " " + needed));
    }
    // An operator tells node 0 "localhost" and the others its name, but a group's tasks all get the same command.
    const NodeRange nodes = job.nodes_said ? job.nodes : NodeRange{group.nodes, group.nodes};
    const bool on_one_machine = group.nodes <= 1 || nodes.max <= group.tasks_per_node;
    const bool host_is_known = job.host_said || job.rank_said || job.needs_rank;
    const Result<Endpoint> endpoint = parse_endpoint(typed.text(Flag::kRdzvEndpoint), kRendezvousPort);
    if (job.place == Place::kLoopback && endpoint && endpoint->port != 0 && !on_one_machine && !host_is_known) {
        return fail(typed[Flag::kRdzvEndpoint].value_or(Setting{}).origin + ": " + quoted(endpoint->host) +
                    " would make each node connect to itself; give the address of one node");
    }
    return {};
}

// ---- filling the gaps -------------------------------------------------------------------------------------------

// A group of one task is the job of a command for one node.
Fit fit_of(const TaskGroup& group, const TypedJob& job) {
    const bool may_run_alone = job.says_torchrun && job.place == Place::kLoopback && job.nodes.min == 1;
    if (job.standalone || ((job.is_alone() || may_run_alone) && group.tasks != 1)) {
        return Fit::kAlone;
    }
    if (!job.names_place() || group.tasks == 0 || job.nodes.max <= group.tasks) {
        return Fit::kFits;
    }
    return job.nodes.min <= group.tasks ? Fit::kMayHaveMore : Fit::kNeedsMore;
}

// Where nothing was said.
void offer(Scheduler& scheduler, Flag flag, const Setting& value) {
    if (!scheduler.requested[flag] && !value.text.empty()) {
        scheduler.requested.set(flag, {value.text, value.origin, false});
    }
}

void supply_node_facts(const TaskGroup& group, Scheduler& scheduler) {
    if (!group.node_names.empty()) {
        scheduler.node_name = group.node_names[static_cast<std::size_t>(group.index)];
    }
    scheduler.is_in_slurm_step = group.is_slurm_step;
    scheduler.job_ends = group.job_ends;
    scheduler.switches = group.switches;
}

void supply_order(const TaskGroup& group, const TypedJob& job, Scheduler& scheduler) {
    scheduler.order = group.index;
    scheduler.order_variable = group.order_variable;
    scheduler.nodes = group.nodes;
    scheduler.node_names = group.node_names;
    scheduler.one_console = group.one_console && group.nodes != 1;
    scheduler.default_id = group.job_id.text;
    if (job.is_etcd) {  // which cannot do without one
        offer(scheduler, Flag::kRdzvId, group.job_id);
    }
    if (job.needs_rank) {
        offer(scheduler, Flag::kNodeRank, {std::to_string(group.index), group.index_variable});
    }
}

// Each with a port of its own out of the group's four, so that nodes that are one machine (a test cluster, several
// slurmd on a host) do not take it from each other; the first node's is nobody else's in any case.
std::vector<std::string> endpoints_of(const TaskGroup& group, const TypedJob& job) {
    const std::size_t count = std::min(group.node_names.size(), job.takeover ? kCandidates : 1);
    const std::uint16_t port = job.is_static && job.master_port != 0 ? job.master_port : group.port;
    std::vector<std::string> endpoints;
    for (std::size_t i = 0; i < count; ++i) {
        const std::size_t offset = i == 0 ? 0 : 1 + (i - 1) % (kPortsOfStep - 1);
        endpoints.push_back(host_and_port(group.node_names[i], static_cast<std::uint16_t>(port + offset)));
    }
    return endpoints;
}

void supply_job(const TaskGroup& group, const TypedJob& job, Scheduler& scheduler) {
    std::vector<std::string> supplied;
    if (!job.nodes_said) {
        offer(scheduler, Flag::kNnodes, {std::to_string(group.nodes), group.nodes_variable});
        supplied.push_back(scheduler.task ? counted_text(group.tasks, "task") + " on " +
                                                counted_text(scheduler.task->nodes, "node")
                                          : counted_text(group.nodes, "node"));
    }
    if (!job.names_place() && !group.head.empty()) {  // with node ranks, so that only the head's port must be open
        const std::string endpoint = host_and_port(group.head, job.master_port != 0 ? job.master_port : group.port);
        offer(scheduler, Flag::kRdzvEndpoint, {endpoint, group.names_variable});
        offer(scheduler, Flag::kNodeRank, {std::to_string(group.index), group.index_variable});
        scheduler.tells_endpoint = true;
        supplied.push_back("endpoint " + endpoint);
    } else if (!job.names_place() && group.nodes > 1) {
        const std::vector<std::string> endpoints = endpoints_of(group, job);
        offer(scheduler, Flag::kRdzvEndpoint, {join(endpoints, ","), group.names_variable});
        const TaskPlace place = scheduler.task.value_or(TaskPlace{.node = group.index});
        scheduler.own_endpoint = place.local_rank == 0 && place.node < std::ssize(endpoints) ? place.node : -1;
        supplied.push_back("endpoint " + endpoints.front());
    }
    offer(scheduler, Flag::kRdzvId, group.job_id);
    scheduler.munge = group.is_slurm_step;
    if (group.index == 0 && !supplied.empty()) {
        scheduler.start_line = "settings from " + group.name + ": " + join(supplied, ", ");
    }
}

void supply(const TaskGroup& group, const TypedJob& job, Fit fit, Scheduler& scheduler) {
    supply_node_facts(group, scheduler);
    // --devices starts a worker for each device. A command with an endpoint has one worker, as with torchrun.
    const bool has_one_worker = (group.is_of_table && job.names_place()) || (job.says_torchrun && job.is_complete());
    const bool divides_gpus = scheduler.requested[Flag::kGpusPerWorker] && group.workers.text != "1";
    const bool counts_workers = !scheduler.requested[Flag::kDevices] && !has_one_worker && !divides_gpus;
    if (fit >= Fit::kNeedsMore && counts_workers && !scheduler.requested[Flag::kNprocPerNode]) {
        offer(scheduler, Flag::kNprocPerNode, group.workers);
        scheduler.requested.one_without_gpus |= group.is_of_table || group.is_slurm_step;
        scheduler.counts_gpus_of_task = group.is_slurm_step;
    }
    if (fit >= Fit::kMayHaveMore) {
        supply_order(group, job, scheduler);
    }
    if (fit == Fit::kFits) {
        supply_job(group, job, scheduler);
    }
}

// Makes each task a node with one worker. The first task of a machine does what must be done once on each machine.
void supply_tasks(TaskGroup group, const TaskPlace& task, const TypedJob& job, Scheduler& scheduler) {
    supply_node_facts(group, scheduler);
    scheduler.task = task;
    group.nodes = group.tasks;
    group.nodes_variable = "SLURM_STEP_NUM_TASKS";
    group.index = task.rank;
    group.index_variable = group.order_variable = "SLURM_PROCID";
    offer(scheduler, Flag::kNprocPerNode, {"1", kEachSlurmTask});
    offer(scheduler, Flag::kGpusPerWorker, group.gpus_per_task);
    supply_order(group, job, scheduler);
    supply_job(group, job, scheduler);
    scheduler.node_names = group.node_of_each_task;
    Requested& requested = scheduler.requested;
    if (group.chosen_gpu && !requested.is_on(Flag::kVirtualLocalRank) && !requested[Flag::kGpusPerWorker]) {
        requested.environment.push_back({"LOCAL_RANK", std::to_string(*group.chosen_gpu), "one of the task's GPUs"});
    }
    for (const Flag flag : {Flag::kNodeCheck, Flag::kOnJobEnd, Flag::kMetricsPort, Flag::kStatusPage}) {
        if (task.local_rank > 0) {
            requested.unset(flag);
        }
    }
    for (const Flag flag : {Flag::kBind, Flag::kNumaBinding}) {
        if (requested[flag] && !task.has_own_gpus) {
            requested.notes.push_back(requested[flag]->origin +
                                      " is ignored, because each worker has its task's CPUs; try srun's --cpu-bind");
            requested.unset(flag);
        }
    }
}

void note_doubt(const TaskGroup& group, const TypedJob& job, Requested& requested) {
    if (!job.nodes_said && job.place != Place::kShared) {
        requested.notes.push_back(group.name + " has " +
                                  (group.nodes > 0 ? counted_text(group.nodes, "node") : "other nodes") +
                                  ", but ddlaunch runs a separate job on this node, as with " + requested.alone_flag +
                                  "; for one job across all nodes " + group.doubt);
    }
}

// The tasks may be meant as the nodes of one job, or as several jobs. They are an error only if two of them bind the
// same port.
void note_shared_node(const TaskGroup& group, const TypedJob& job, Scheduler& scheduler) {
    const Obstacle obstacle = shared_node_of(group);
    scheduler.shared_node = obstacle.what + "; try " + obstacle.remedy;
    if (job.is_complete() && fit_of(group, job) != Fit::kAlone && job.nodes.max < group.tasks && group.index == 0) {
        scheduler.requested.notes.push_back(obstacle.what + "; unless the extra tasks are spares or other jobs, try " +
                                            obstacle.remedy);
    }
}

Result<void> ask(const TaskGroup& group, const TypedJob& job, Scheduler& scheduler) {
    if (!group.doubt.empty() && (!job.nodes_said || job.rank_said || group.port == 0)) {
        note_doubt(group, job, scheduler.requested);
        return {};
    }
    // The first of an unknown number of tasks may as well be the only one.
    const bool maybe_single = group.tasks == 0 && group.index == 0 && group.tasks_per_node == 1 && !job.nodes_said;
    if (maybe_single) {
        return {};
    }
    if (group.task && job.leaves_size_to_scheduler) {
        supply_tasks(group, *group.task, job, scheduler);
        return {};
    }
    if (group.tasks_per_node > 1) {
        note_shared_node(group, job, scheduler);
    }
    if (const std::optional<Obstacle> obstacle = job.is_complete() ? std::nullopt : obstacle_of(group, job)) {
        supply(group, job, Fit::kAlone, scheduler);
        return go_alone_or_refuse(*obstacle, job, scheduler.requested);
    }
    const Fit fit = fit_of(group, job);
    if (fit == Fit::kAlone && !job.standalone && !job.nodes_said && group.nodes > 1) {
        scheduler.requested.notes.push_back(
            "other nodes cannot join at the given address and port, so ddlaunch runs a separate job on this node; for "
            "one job across the " +
            counted_text(group.nodes, "node") + " of " + group.name + ", remove that address and port");
    }
    Result<void> can_meet = fit == Fit::kAlone ? Result<void>() : check_can_meet(group, job, scheduler.requested);
    if (can_meet) {
        supply(group, job, fit, scheduler);
    }
    return can_meet;
}

Result<void> ask(const Allocation& allocation, const TypedJob& job, Scheduler& scheduler) {
    if (allocation.nodes == 1 || job.is_alone() || (job.nodes_said && job.nodes.max == 1)) {
        return {};
    }
    const Obstacle obstacle = obstacle_of(allocation, scheduler.requested);
    if (!job.names_place()) {
        return go_alone_or_refuse(obstacle, job, scheduler.requested);
    }
    scheduler.requested.notes.push_back(obstacle.what + "; unless you start the other nodes yourself, try " +
                                        obstacle.remedy);
    return {};
}

Result<void> ask(const Result<Platform>& platform, TypedJob job, Scheduler& scheduler) {
    const TaskGroup* group = platform ? std::get_if<TaskGroup>(&*platform) : nullptr;
    const bool has_endpoint = group != nullptr && group->port != 0 && group->doubt.empty() &&
                              group->tasks_per_node == 1 && job.nodes.min <= group->nodes;
    if (job.defaults_to_localhost && !has_endpoint) {
        job.place = Place::kLoopback;
    }
    if (!platform) {
        return job.is_complete() ? Result<void>()
                                 : go_alone_or_refuse({platform.error().message, ""}, job, scheduler.requested);
    }
    if (group != nullptr) {
        return ask(*group, job, scheduler);
    }
    const auto* allocation = std::get_if<Allocation>(&*platform);
    return allocation == nullptr ? Result<void>() : ask(*allocation, job, scheduler);
}

// The same flags under ddlaunch's own name would make one job of all nodes.
void note_torchruns_default(const Platform& platform, Requested& requested) {
    const auto* group = std::get_if<TaskGroup>(&platform);
    if (const auto* allocation = std::get_if<Allocation>(&platform); allocation != nullptr && allocation->nodes > 1) {
        note_alone(obstacle_of(*allocation, requested), requested);
    } else if (group != nullptr && group->nodes > 1 && group->doubt.empty()) {
        const std::string nodes = std::to_string(group->nodes);
        note_alone({group->name + " has " + nodes + " nodes, but torchrun's default is one",
                    group->tasks_per_node == 1 ? "--nnodes " + nodes : ""},
                   requested);
    }
}

// The command may have been meant for one node if only variables say that there are more.
std::string inference_of(const Requested& requested) {
    if (!requested.is_variable(Flag::kNnodes) || read_typed_job(requested).nodes.max < 2) {
        return "";
    }
    std::vector<std::string> variables;
    for (const Flag flag : {Flag::kNnodes, Flag::kNodeRank, Flag::kMasterAddr, Flag::kRdzvEndpoint}) {
        if (requested.is_variable(flag) && std::ranges::count(variables, requested[flag]->origin) == 0) {
            variables.push_back(requested[flag]->origin);
        }
    }
    return "a job of " + requested.text(Flag::kNnodes) + " nodes was inferred from " + join(variables, ", ") +
           "; for a separate job on this node add " + requested.alone_flag;
}

// A command for one node has always had one worker, which a script with several tasks may not expect.
void note_unused_tasks(const Allocation& allocation, const HostFacts& host, Requested& requested) {
    const std::int64_t tasks = parse_integer(lookup(host.environment, "SLURM_NTASKS").value).value_or(1);
    if (allocation.nodes == 1 && tasks > 1) {
        requested.notes.push_back(allocation.name + " has " + std::to_string(tasks) +
                                  " tasks, but this command starts one worker; for one in each task, try srun " +
                                  typed_again(requested));
    }
}

// Refuses a launch on a machine outside its Slurm allocation, such as a login node. A launch that joins other nodes at
// an endpoint is allowed, because a job may span machines inside and outside the allocation.
Result<void> check_inside_allocation(const TypedJob& job, const Requested& typed, const HostFacts& host) {
    const bool meets_others = job.place == Place::kShared && !job.standalone && (!job.nodes_said || job.nodes.max > 1);
    if (meets_others || host.by_starter || host.is_another || !is_outside_allocation(host)) {
        return {};
    }
    return fail_with_remedy(
        host.host_name + " is not among the nodes of this Slurm job (" +
            printable(lookup(host.environment, "SLURM_JOB_NODELIST").value) + ")",
        "try srun " + typed_again(typed) + "; to run here on purpose, put env -u SLURM_JOB_ID -u SLURM_JOBID in front");
}

// Returns the platform's first node if all of the job's nodes come from the platform, and the typed endpoint is not
// known to be one of them. No command of the platform is run for this, since it only improves a message.
std::string first_node_of(HostFacts host, const TypedJob& job, const Requested& typed) {
    host.answer_of = nullptr;
    const Platform platform = read_platform(host, true).value_or(Platform{});
    const auto* group = std::get_if<TaskGroup>(&platform);
    const Result<Endpoint> endpoint = parse_endpoint(typed.text(Flag::kRdzvEndpoint), kRendezvousPort);
    if (group == nullptr || !endpoint || !group->doubt.empty() || job.nodes.max > group->tasks ||
        endpoint->host == group->head || std::ranges::count(group->node_names, endpoint->host) > 0) {
        return "";
    }
    return group->node_names.empty() ? group->head : group->node_names.front();
}

}  // namespace

Result<Scheduler> ask_scheduler(const Requested& typed, const HostFacts& host) {
    Scheduler scheduler{typed};
    drop_contradicted_variables(scheduler.requested, host.environment);
    read_as_torchrun(scheduler.requested);
    const TypedJob job = read_typed_job(scheduler.requested);
    if (job.says_torchrun && job.is_alone() && !job.standalone && !scheduler.requested[Flag::kNnodes]) {
        note_torchruns_default(read_platform(host, true).value_or(Platform{}), scheduler.requested);
    }
    const bool says_all = job.standalone || (job.nodes_said && job.is_complete());
    const Result<Platform> platform = read_platform(host, !says_all);
    if (const Result<void> inside = check_inside_allocation(job, scheduler.requested, host); !inside) {
        return unexpected(inside.error());
    }
    if (platform && job.leaves_size_to_scheduler && std::holds_alternative<Allocation>(*platform)) {
        note_unused_tasks(std::get<Allocation>(*platform), host, scheduler.requested);
    }
    if (job.place == Place::kShared && !job.is_etcd) {
        scheduler.first_node = first_node_of(host, job, typed);
    }
    const Result<void> asked = ask(platform, job, scheduler);
    scheduler.inference = inference_of(scheduler.requested);
    return asked ? Result<Scheduler>(std::move(scheduler)) : unexpected(asked.error());
}

}  // namespace ddl::plan
