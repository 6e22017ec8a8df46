#include "plan/program/preload.hpp"

#include <algorithm>
#include <set>

#include "base/store_tls.hpp"
#include "base/text.hpp"
#include "plan/config/env_file.hpp"
#include "plan/host_facts.hpp"
#include "plan/launchers/horovod_environment.hpp"
#include "plan/placeholders.hpp"
#include "plan/program/python_call.hpp"
#include "plan/quoted.hpp"
#include "plan/worker_environment.hpp"

namespace ddl::plan {
namespace {

bool is_listed(std::string_view list, std::string_view word) {
    const std::vector<std::string_view> words = split(list, ',');
    return std::find(words.begin(), words.end(), word) != words.end();
}

bool ignores_arguments(std::string_view module) {
    return is_listed("torch,torchvision,torchaudio,numpy,scipy,pandas,accelerate,transformers,deepspeed,megatron",
                     module.substr(0, module.find('.')));
}

// Splits the workers' environment into the variables that are the same for all workers and rounds, and those that vary.
// To find the latter, it compares rank 0's environment with that of each worker in a made-up round in which every rank,
// size and address is different.
PreloadEnvironment divide_environment(const LaunchPlan& plan, const std::vector<std::string>& inherited) {
    const std::vector<Variable> first = worker_environment(plan, {}, inherited);
    RankPlace other;
    other.generation = 1;
    other.master_port = 1;
    other.restart_count = other.rank = other.group_rank = other.role_rank = other.state_source = 1;
    other.group_world_size = 2;
    other.world_size = other.role_world_size = 2 * plan.workers;
    other.master_addr = other.error_file = other.job_id = other.agent_socket = "other";
    std::set<std::string> varying = {std::string(kGlooInterface), std::string(kCheckpointKey),
                                     std::string(kStoreTlsKey)};
    for (; other.local_rank < plan.workers; ++other.local_rank) {
        for (const Variable& variable : worker_environment(plan, other, inherited)) {
            if (std::find(first.begin(), first.end(), variable) == first.end() || has_placeholder(variable.value)) {
                varying.insert(variable.name);
            }
        }
    }
    PreloadEnvironment environment{{}, {varying.begin(), varying.end()}};
    for (const Variable& variable : first) {
        if (!varying.contains(variable.name)) {
            environment.common.push_back(variable.name + "=" + variable.value);
        }
    }
    return environment;
}

// Returns why the workers' CPU binding rules out preloading, or an empty string. OpenMP and OpenBLAS count and choose
// their CPUs when they are loaded, so all forked workers would inherit the same choice.
std::string why_binding_forbids(const LaunchPlan& plan, const std::vector<std::string>& environment) {
    for (const WorkerPlacement& placement : plan.placements) {
        const WorkerPlacement& first = plan.placements.front();
        if (placement.cpus.size() != first.cpus.size() || placement.threads != first.threads) {
            return "the workers are bound to different numbers of cpus";
        }
        for (const char* name : {"OMP_PROC_BIND", "OMP_PLACES", "GOMP_CPU_AFFINITY", "KMP_AFFINITY"}) {
            if (placement.cpus != first.cpus && lookup(environment, name).found) {
                return std::string(name) + " would bind every worker to the same cpus";
            }
        }
    }
    return "";
}

// Returns why the program's arguments rule out preloading, or an empty string. A preloaded module that is not known to
// ignore sys.argv may read it on import. All forked workers would then share those values, even if their arguments
// differ.
std::string why_arguments_forbid(const LaunchPlan& plan) {
    const std::vector<std::string_view> listed = split(plan.preload.modules, ',');
    const auto other = std::ranges::find_if_not(listed, ignores_arguments);
    if (plan.preload.modules.empty() || other == listed.end() || !arguments_vary(plan)) {
        return "";
    }
    return std::string(*other) + " may read the arguments, which differ between workers";
}

std::string why_command_forbids(const std::vector<std::string>& words, const PythonCall& call) {
    if (call.kind != PythonCall::Kind::kScript && call.kind != PythonCall::Kind::kModule) {
        return "the program is neither a script nor a module";
    }
    if (call.target.find('$') != std::string::npos) {
        return "the program's name may differ between workers";
    }
    for (std::size_t i = 1; i + 1 < call.behind; ++i) {
        if (!is_listed("-u,-m,-B,-O,-OO,-s", words[i])) {
            return "Python is given the option " + words[i];
        }
    }
    return "";
}

}  // namespace

Result<PreloadPlan> parse_preload(std::string_view text) {
    if (text == "auto" || text == "off") {
        return PreloadPlan{text == "auto", ""};
    }
    for (const std::string_view name : split(text, ',')) {
        const std::vector<std::string_view> parts = split(name, '.');
        if (!std::all_of(parts.begin(), parts.end(), is_variable_name) || name.ends_with(".py") ||
            is_listed(",auto,off,on,true,false,yes,no,none", name)) {
            return fail(quoted(text) + " is not auto, off or a list of modules such as torch,numpy");
        }
    }
    return PreloadPlan{true, std::string(text)};
}

Result<PreloadEnvironment> prepare_preload(const LaunchPlan& plan, const std::vector<std::string>& inherited,
                                           bool is_binary) {
    const bool automatic = plan.preload.modules.empty();
    if (!plan.preload.allowed) {
        return fail("--preload=off");
    }
    if (plan.mpi.served()) {
        return fail("MPI workers cannot be forked");
    }
    if (plan.stdin_mode == StdinMode::kTerminalForSingleRank) {
        return fail("the worker needs direct control of the terminal");
    }
    if (automatic && !may_restart(plan)) {
        return fail("it serves restarts, and this job has none");
    }
    const PythonCall call = read_python_call(plan.program.argv);
    if (const std::string why = why_command_forbids(plan.program.argv, call); !why.empty()) {
        return fail(why);
    }
    if (const std::string why = why_arguments_forbid(plan); !why.empty()) {
        return fail(why);
    }
    PreloadEnvironment environment = divide_environment(plan, inherited);
    if (!is_binary) {
        return fail(plan.program.argv.front() + " is a wrapper, not Python itself");
    }
    if (const std::string why = why_binding_forbids(plan, environment.common); !why.empty()) {
        return fail(why);
    }
    return environment;
}

bool may_customize_python(const LaunchPlan& plan, bool is_binary) {
    return plan.preload.allowed && is_binary && !plan.mpi.served() &&
           why_command_forbids(plan.program.argv, read_python_call(plan.program.argv)).empty();
}

bool arguments_vary(const LaunchPlan& plan) {
    return std::ranges::any_of(plan.program.argv, has_placeholder) ||
           worker_arguments(plan, 0) != worker_arguments(plan, plan.workers - 1);
}

bool may_restart(const LaunchPlan& plan) {
    const bool outlives_nodes = plan.job.free_node_loss && plan.rendezvous.max_nodes > 1;
    return plan.job.max_restarts != 0 || plan.rendezvous.min_nodes != plan.rendezvous.max_nodes || outlives_nodes;
}

}  // namespace ddl::plan
