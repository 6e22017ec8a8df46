#include "plan/flags/typed_variables.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "plan/config/env_file.hpp"
#include "plan/worker_environment.hpp"

namespace ddl::plan {

namespace {

// The guard knows a worker's family by it; set where workers are started.
constexpr std::string_view kSpawnId = "DDLAUNCH_SPAWN_ID";

// A place in which every variable of a round has a value.
RankPlace some_place() {
    RankPlace place;
    place.world_size = 2;
    place.state_source = 0;
    place.agent_socket = "x";
    return place;
}

std::string flag_for(std::string_view name, const LaunchPlan& plan) {
    // Elsewhere the store's place follows rank 0, unless rank 0 was given one beside the agents' endpoint.
    const bool at_master = plan.rendezvous.kind == Rendezvous::kLocal || plan.rendezvous.kind == Rendezvous::kStatic ||
                           !plan.master_addr.empty();
    if (name == "MASTER_ADDR") {
        return at_master ? "--master-addr" : "--local-addr";
    }
    if (name == "MASTER_PORT") {
        return at_master ? "--master-port" : "--store-port";
    }
    constexpr std::array<std::pair<std::string_view, const char*>, 15> kFlags = {{
        {"RANK", "--node-rank"},
        {"GROUP_RANK", "--node-rank"},
        {"CROSS_RANK", "--node-rank"},
        {"WORLD_SIZE", "--nnodes and --nproc-per-node"},
        {"LOCAL_WORLD_SIZE", "--nproc-per-node"},
        {"LOCAL_SIZE", "--nproc-per-node"},
        {"GROUP_WORLD_SIZE", "--nnodes"},
        {"CROSS_SIZE", "--nnodes"},
        {"ROLE_NAME", "--role"},
        {"OMP_NUM_THREADS", "--omp"},
        {"TORCHELASTIC_MAX_RESTARTS", "--max-restarts"},
        {"TORCHELASTIC_RUN_ID", "--rdzv-id"},
        {"TORCHELASTIC_USE_AGENT_STORE", "--worker-store"},
        {"TORCHELASTIC_ERROR_FILE", "--log-dir with --redirects"},
        {"DDLAUNCH_TOKEN", "--token-file"},
    }};
    const auto* const found =
        std::find_if(kFlags.begin(), kFlags.end(), [name](const auto& one) { return one.first == name; });
    return found == kFlags.end() ? "" : found->second;
}

// --devices, --gpus-per-worker and --virtual-local-rank choose among the devices that such a variable lists.
bool is_chosen_from(std::string_view name) {
    return name == "CUDA_VISIBLE_DEVICES" || name == "HIP_VISIBLE_DEVICES";
}

// Which of those that were asked for the workers find as they were asked for; of several with one name, any.
class Arrivals {
public:
    Arrivals(const std::vector<Variable>& asked_for, const std::vector<Variable>& set) {
        for (const Variable& variable : asked_for) {
            asked_for_.emplace(variable.name, variable.source);
        }
        for (const Variable& variable : set) {
            sources_.emplace(variable.name, variable.source);
        }
    }

    [[nodiscard]] bool has(const std::string& name) const {
        const auto found = sources_.find(name);
        return found != sources_.end() && name != kSpawnId &&
               (is_chosen_from(name) || asked_for_.contains({found->first, found->second}));
    }

private:
    std::set<std::pair<std::string_view, std::string_view>> asked_for_;  // name, source
    std::map<std::string_view, std::string_view> sources_;
};

}  // namespace

Result<std::vector<std::string>> check_typed_variables(const std::vector<Variable>& asked_for, const LaunchPlan& plan) {
    if (asked_for.empty()) {
        return {};
    }
    LaunchPlan with_them = plan;
    with_them.inherited_environment = asked_for;
    const std::vector<Variable> set = worker_environment(with_them, some_place(), {});
    const Arrivals arrivals(asked_for, set);
    std::vector<std::string> notes;
    for (const Variable& variable : asked_for) {
        if (const Result<void> fits = check_variable_size(variable.name, variable.value); !fits) {
            return fail(variable.source + ": " + fits.error().message);
        }
        if (arrivals.has(variable.name)) {
            continue;
        }
        const std::string flag = flag_for(variable.name, plan);
        const std::string line = variable.source + ": " + variable.name + " is set by ddlaunch itself; " +
                                 (flag.empty() ? "leave it out" : "try " + flag + " instead");
        if (variable.source == kTypedVariable) {
            return fail(line);
        }
        notes.push_back(line);
    }
    return notes;
}

}  // namespace ddl::plan
