#include "plan/worker_environment.hpp"

#include <algorithm>
#include <array>
#include <string_view>
#include <unordered_map>

#include "base/slurm_step.hpp"
#include "base/text.hpp"
#include "plan/host_facts.hpp"
#include "plan/launchers/horovod_environment.hpp"
#include "plan/placeholders.hpp"
#include "plan/rendezvous/authority_derivation.hpp"
#include "plan/rendezvous/token.hpp"
#include "plan/schedulers/own_step.hpp"
#include "plan/template_text.hpp"

namespace ddl::plan {

namespace {

// This variable tells the worker library that all visible GPUs are the worker's own.
constexpr char kGpusPerWorkerVariable[] = "DDLAUNCH_GPUS_PER_WORKER";
// Workers inherit neither secrets nor what an outer launch has said about its own worker.
constexpr auto kNotInherited = std::to_array<std::string_view>(
    {kTokenVariable, kEtcdPasswordVariable, kGpusPerWorkerVariable, kSnapshotNodeVariable, kSnapshotSocketVariable,
     kServedPortVariable, kWorkerForVariable});

class Environment {
public:
    explicit Environment(const std::vector<std::string>& inherited) : index_(inherited.size() + kOurs) {
        variables_.reserve(inherited.size() + kOurs);
        for (const std::string& variable : inherited) {
            const std::size_t equals = variable.find('=');
            if (equals != std::string::npos) {
                inherit({variable.substr(0, equals), variable.substr(equals + 1), "inherited"});
            }
        }
    }

    void inherit(const Variable& variable) {
        if (std::ranges::count(kNotInherited, variable.name) == 0) {
            set(variable.name, variable.value, variable.source);
        }
    }

    void set(std::string name, std::string value, std::string source) {
        const auto [known, is_new] = index_.try_emplace(name, variables_.size());
        if (is_new) {
            variables_.push_back({std::move(name), std::move(value), std::move(source)});
        } else {
            variables_[known->second] = {std::move(name), std::move(value), std::move(source)};
        }
    }

    [[nodiscard]] bool has(const std::string& name) const {
        return index_.contains(name);
    }

    [[nodiscard]] std::string value(const std::string& name) const {
        const auto known = index_.find(name);
        return known == index_.end() ? std::string() : variables_[known->second].value;
    }

    [[nodiscard]] std::vector<Variable> take() {
        return std::move(variables_);
    }

private:
    static constexpr std::size_t kOurs = 40;  // about as many are added

    std::vector<Variable> variables_;
    std::unordered_map<std::string, std::size_t> index_;
};

// A worker's node, as the worker is told about it. Tasks that see the same GPUs are one node, although each has an
// agent.
struct NodeView {
    int index = 0;
    int nodes = 1;
    int workers = 1;
    int local_rank = 0;
};

NodeView node_view(const LaunchPlan& plan, const RankPlace& place) {
    if (plan.task && !plan.task->has_own_gpus) {
        // The plan fixes the local rank of a task that sees only some of the node's GPUs, so that it names one of them.
        const auto fixed = std::ranges::find(plan.fixed_environment, "LOCAL_RANK", &Variable::name);
        const auto chosen = fixed == plan.fixed_environment.end() ? std::nullopt : parse_integer(fixed->value);
        return {plan.task->node, plan.task->nodes, plan.task->local_tasks,
                static_cast<int>(chosen.value_or(plan.task->local_rank))};
    }
    return {place.group_rank, place.group_world_size, plan.workers, place.local_rank};
}

void set_groups(Environment& environment, const LaunchPlan& plan, const RankPlace& place) {
    const std::string rendezvous = "rendezvous";
    const NodeView node = node_view(plan, place);
    environment.set("GROUP_RANK", std::to_string(node.index), rendezvous);
    environment.set("ROLE_RANK", std::to_string(place.role_rank), rendezvous);
    environment.set("ROLE_NAME", plan.role, "--role");
    environment.set("LOCAL_WORLD_SIZE", std::to_string(node.workers), "--nproc-per-node");
    environment.set("WORLD_SIZE", std::to_string(place.world_size), rendezvous);
    environment.set("GROUP_WORLD_SIZE", std::to_string(node.nodes), rendezvous);
    environment.set("ROLE_WORLD_SIZE", std::to_string(place.role_world_size), rendezvous);
}

void set_deepspeed_groups(Environment& environment, const LaunchPlan& plan, const RankPlace& place) {
    const std::string rendezvous = "rendezvous";
    environment.set("WORLD_SIZE", std::to_string(place.world_size), rendezvous);
    const NodeView node = node_view(plan, place);
    environment.set("LOCAL_SIZE", std::to_string(node.workers), "slots");
    environment.set("CROSS_RANK", std::to_string(node.index), rendezvous);
    environment.set("CROSS_SIZE", std::to_string(node.nodes), rendezvous);
}

void set_place(Environment& environment, const LaunchPlan& plan, const RankPlace& place) {
    const std::string rendezvous = "rendezvous";
    const int local_rank = plan.virtual_local_rank ? 0 : node_view(plan, place).local_rank;
    environment.set("LOCAL_RANK", std::to_string(local_rank),
                    plan.virtual_local_rank ? "--virtual-local-rank" : "index on this node");
    environment.set("RANK", std::to_string(place.rank), rendezvous);
    const bool deepspeed = plan.worker_variables == WorkerVariables::kDeepspeed;
    (deepspeed ? set_deepspeed_groups : set_groups)(environment, plan, place);
    environment.set("MASTER_ADDR", place.master_addr, rendezvous);
    environment.set("MASTER_PORT", std::to_string(place.master_port), rendezvous);
    environment.set("DDLAUNCH_GENERATION", std::to_string(place.generation), rendezvous);
    if (place.state_source >= 0) {
        environment.set("DDLAUNCH_STATE_SOURCE", std::to_string(place.state_source), rendezvous);
    }
}

void set_elastic(Environment& environment, const LaunchPlan& plan, const RankPlace& place, bool hides_run_id = false) {
    const bool agent_serves = plan.worker_store == WorkerStore::kAgent;
    environment.set("TORCHELASTIC_RESTART_COUNT", std::to_string(place.restart_count), "job");
    environment.set("TORCHELASTIC_MAX_RESTARTS", std::to_string(plan.job.max_restarts), "--max-restarts");
    environment.set(hides_run_id ? kRunIdVariable : "TORCHELASTIC_RUN_ID", place.job_id,
                    plan.rendezvous.job_id_typed ? "--rdzv-id" : "generated");
    environment.set("TORCHELASTIC_USE_AGENT_STORE", agent_serves ? "True" : "False", "--worker-store");
    environment.set("TORCHELASTIC_ERROR_FILE", place.error_file, "--log-dir");
}

// Sets what srun would set if each worker were a task. Frameworks compare the counts, so all of them must agree. The
// user's own values from --env stay.
void set_slurm_place(Environment& environment, const LaunchPlan& plan, const RankPlace& place) {
    const auto set = [&environment, &plan](const char* name, const std::string& value) {
        if (std::ranges::count(plan.inherited_environment, name, &Variable::name) == 0) {
            environment.set(name, value, "rendezvous");
        }
    };
    const std::string workers = std::to_string(plan.workers);
    set("SLURM_PROCID", std::to_string(place.rank));
    set("SLURM_LOCALID", std::to_string(place.local_rank));
    set("SLURM_NTASKS", std::to_string(place.world_size));
    set("SLURM_NPROCS", std::to_string(place.world_size));
    set("SLURM_NTASKS_PER_NODE", workers);
    if (environment.has("SLURM_STEP_NUM_TASKS")) {
        set("SLURM_STEP_NUM_TASKS", std::to_string(place.world_size));
    }
    // Slurm's lists of tasks per node are rewritten only if the total fits equal counts on all nodes, because an agent
    // does not know the other nodes' counts.
    const std::string nodes = place.group_world_size > 1 ? "(x" + std::to_string(place.group_world_size) + ")" : "";
    for (const char* name : {"SLURM_TASKS_PER_NODE", "SLURM_STEP_TASKS_PER_NODE"}) {
        if (environment.has(name) && plan.workers * place.group_world_size == place.world_size) {
            set(name, workers + nodes);
        }
    }
}

// Tells the worker which ranks share its snapshots. A machine's first group of tasks gets the machine's node number, so
// that the low numbers, which have special duties for snapshots, belong to different machines.
void set_snapshot_node(Environment& environment, const LaunchPlan& plan, const TaskPlace& task) {
    const bool is_first_group = task.rank - task.first_of_group == task.local_rank;
    const int node = is_first_group ? task.node : task.nodes + task.first_of_group;
    const std::vector numbers = {std::to_string(node), std::to_string(task.first_of_group),
                                 std::to_string(task.group_size)};
    environment.set(kSnapshotNodeVariable, join(numbers, ","), kEachSlurmTask);
    if (!plan.snapshot_socket.empty()) {
        environment.set(kSnapshotSocketVariable, plan.snapshot_socket, kEachSlurmTask);
    }
}

// Without TORCHELASTIC_* for DeepSpeed's workers: those say that the launcher serves a store at MASTER_PORT.
void set_round(Environment& environment, const LaunchPlan& plan, const RankPlace& place) {
    if (plan.worker_variables == WorkerVariables::kUnlessAlone && place.world_size == 1) {
        environment.set("DDLAUNCH_GENERATION", std::to_string(place.generation), "rendezvous");
        return;
    }
    set_place(environment, plan, place);
    if (plan.sets_slurm_variables) {
        set_slurm_place(environment, plan, place);
    }
    if (plan.worker_variables != WorkerVariables::kDeepspeed) {
        set_elastic(environment, plan, place, plan.hides_run_id);
        if (plan.platform.is_slurm && plan.worker_store == WorkerStore::kAgent) {
            environment.set(kServedPortVariable, std::to_string(place.master_port), "rendezvous");
        }
        if (!environment.has("TORCH_NCCL_ASYNC_ERROR_HANDLING")) {
            environment.set("TORCH_NCCL_ASYNC_ERROR_HANDLING", "1", "default");
        }
    }
}

// Shows the worker of this local rank only its own devices.
void narrow_devices(Environment& environment, const LaunchPlan& plan, int local_rank) {
    const char* const source = plan.gpus_per_worker > 0 ? "--gpus-per-worker" : "--virtual-local-rank";
    const int count = std::max(1, plan.gpus_per_worker);
    const auto own_among = [count, local_rank](const auto& entries) {
        std::vector<std::string> own;
        for (int index = local_rank * count; index < (local_rank + 1) * count && index < std::ssize(entries); ++index) {
            own.emplace_back(trim(entries[static_cast<std::size_t>(index)]));
        }
        return join(own, ",");
    };
    bool listed = false;
    for (const char* name : {"CUDA_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES"}) {
        if (const std::string own = own_among(split(environment.value(name), ',')); !own.empty()) {
            environment.set(name, own, source);
            listed = true;
        }
    }
    if (!listed) {
        const std::string known = own_among(plan.devices);  // an instance has no index
        // Where ROCm's other variable has narrowed the set, PyTorch looks at this one only.
        const char* const name =
            environment.has("ROCR_VISIBLE_DEVICES") ? "HIP_VISIBLE_DEVICES" : "CUDA_VISIBLE_DEVICES";
        environment.set(name, known.empty() ? std::to_string(local_rank) : known, source);
    }
    if (plan.gpus_per_worker > 0) {
        environment.set(kGpusPerWorkerVariable, std::to_string(count), source);
    }
}

}  // namespace

std::vector<Variable> worker_environment(const LaunchPlan& plan, const RankPlace& place,
                                         const std::vector<std::string>& inherited) {
    Environment environment(inherited);
    for (const Variable& variable : plan.inherited_environment) {
        environment.inherit(variable);
    }
    set_round(environment, plan, place);
    for (const Variable& variable : plan.fixed_environment) {
        environment.set(variable.name, variable.value, variable.source);
    }
    // Without this variable, Python orders a set of strings differently in each process. A script that numbers its
    // labels or files through a set would then have other data on each rank, and after a resume.
    if (!environment.has("PYTHONHASHSEED")) {
        environment.set("PYTHONHASHSEED", "0", "default");
    }
    if (environment.value(std::string(kHorovodController)) == "gloo") {
        for (const Variable& variable :
             horovod_environment(plan, place, environment.value(std::string(kNodeWorkers)))) {
            environment.set(variable.name, variable.value, variable.source);
        }
    }
    const auto local_rank = static_cast<std::size_t>(place.local_rank);
    if (local_rank < plan.placements.size() && plan.placements[local_rank].threads > 0) {
        environment.set("OMP_NUM_THREADS", std::to_string(plan.placements[local_rank].threads), "--omp");
    }
    if (plan.virtual_local_rank || plan.gpus_per_worker > 0) {
        narrow_devices(environment, plan, node_view(plan, place).local_rank);
    }
    if (!plan.rendezvous.local_addr.empty()) {
        environment.set("DDLAUNCH_LOCAL_ADDR", plan.rendezvous.local_addr, "--local-addr");
    }
    if (plan.task) {
        set_snapshot_node(environment, plan, *plan.task);
    }
    if (!place.agent_socket.empty()) {
        environment.set("DDLAUNCH_AGENT_SOCKET", place.agent_socket, "agent");
    }
    return environment.take();
}

std::vector<Variable> round_environment(const LaunchPlan& plan, const RankPlace& place) {
    Environment environment({});
    set_round(environment, plan, place);
    return environment.take();
}

std::vector<Variable> place_variables(const LaunchPlan& plan, const RankPlace& place) {
    Environment environment({});
    set_place(environment, plan, place);
    set_groups(environment, plan, place);
    set_elastic(environment, plan, place);
    return environment.take();
}

std::vector<Variable> kept_environment(const LaunchPlan& plan, const RankPlace& place,
                                       const std::vector<std::string>& inherited) {
    std::vector<Variable> variables = round_environment(plan, place);
    for (Variable& variable : worker_environment(plan, place, inherited)) {
        if (has_placeholder(variable.value)) {
            variable.value = fill_placeholders(variable.value, place_variables(plan, place));
            variables.push_back(std::move(variable));
        }
    }
    return variables;
}

std::vector<std::string> worker_arguments(const LaunchPlan& plan, int local_rank) {
    RankPlace place;
    place.local_rank = local_rank;
    const std::string value = std::to_string(node_view(plan, place).local_rank);
    const std::array<Macro, 1> macros = {{{"local_rank", value}}};
    const Program& program = plan.program;
    const bool joined = program.macros == Macros::kTorchrun ||
                        (!program.python_source.empty() && plan.worker_variables == WorkerVariables::kTorchrun);
    std::vector<std::string> arguments = program.argv;
    for (std::string& argument : arguments) {
        if (program.macros != Macros::kNone || argument == kDeepspeedRankArgument) {
            argument = fill_template(argument, macros, joined ? Dollars::kJoined : Dollars::kLeft);
        }
    }
    return arguments;
}

}  // namespace ddl::plan
