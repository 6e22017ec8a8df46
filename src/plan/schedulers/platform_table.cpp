#include "plan/schedulers/platform_table.hpp"

#include <algorithm>
#include <array>

#include "plan/schedulers/platform_readers.hpp"

namespace ddl::plan {

namespace {

struct PlatformRow {
    const char* name;
    // The platform is recognized if at least one of these environment variables is set.
    std::array<const char*, 2> markers;
    std::optional<TaskGroup> (*read)(const PlatformFacts&);
    // The default shutdown timeout in seconds, which is a little less than the platform waits between its first signal
    // and SIGKILL. 0 keeps the usual default. The value is never below torchrun's 30 s, because a site may have
    // configured a longer wait than the platform's default.
    int shutdown_timeout = 0;
    PlatformStop stop = PlatformStop::kTerm;
    const char* failure_file = "";
    bool is_pod = false;
};

// The first matching row is used, so the order matters: Flux may run inside another batch system, and the cloud
// services may run on Kubernetes.
constexpr std::array kPlatforms = {
    PlatformRow{"Flux", {"FLUX_JOB_ID", "FLUX_URI"}, read_flux},
    PlatformRow{"PBS", {"PBS_JOBID"}, read_pbs},
    PlatformRow{"LSF", {"LSB_JOBID"}, read_lsf, 0, PlatformStop::kInterruptThenTerm},
    PlatformRow{"Grid Engine", {"SGE_JOB_SPOOL_DIR", "PE_HOSTFILE"}, read_grid_engine, 55, PlatformStop::kUsr2},
    PlatformRow{"SageMaker",
                {"SM_HOSTS", "TRAINING_JOB_ARN"},
                read_sagemaker,
                110,
                PlatformStop::kTerm,
                "/opt/ml/output/failure"},
    PlatformRow{"AWS Batch", {"AWS_BATCH_JOB_ID", "AWS_BATCH_JOB_NUM_NODES"}, read_aws_batch},
    PlatformRow{"Azure ML", {"AZUREML_RUN_ID"}, read_azure_ml},
    PlatformRow{"Vertex AI", {"CLUSTER_SPEC"}, read_vertex},
    PlatformRow{"SkyPilot", {"SKYPILOT_NODE_RANK"}, read_skypilot},
    PlatformRow{"Kubernetes",
                {"KUBERNETES_SERVICE_HOST"},
                read_kubernetes,
                0,
                PlatformStop::kTerm,
                "/dev/termination-log",
                true},
};

// Whether Slurm, ddlaunch or torchrun has started this process. The process is then controlled by that starter, and the
// platforms of the table are ignored even if their variables are set.
bool is_started_by_another(const PlatformFacts& facts) {
    return facts.has("SLURM_JOB_ID") || facts.has("SLURM_JOBID") || facts.has("DDLAUNCH_SPAWN_ID") ||
           facts.has("TORCHELASTIC_RUN_ID");
}

const PlatformRow* find_platform(const PlatformFacts& facts) {
    const auto is_set = [&facts](const char* marker) {
        return marker != nullptr && facts.has(marker);
    };
    const auto* row = std::ranges::find_if(
        kPlatforms, [&](const PlatformRow& one) { return std::ranges::any_of(one.markers, is_set); });
    return row == kPlatforms.end() ? nullptr : row;
}

}  // namespace

PlatformPlan read_platform_plan(const HostFacts& host) {
    const PlatformFacts facts{host, {}};
    const PlatformRow* row = find_platform(facts);
    if (row == nullptr || is_started_by_another(facts)) {
        return {};
    }
    // If stdin is a terminal, a person has started this process, with `kubectl exec -it` or in an interactive job. No
    // controller of the platform waits for the process, so the platform's rules for stopping do not apply.
    if (host.stdin_is_terminal) {
        return {row->name, false, {}, PlatformStop::kTerm, ""};
    }
    // A launcher that --hostfile or mpirun has started gets no timeout from the platform. All hosts of such a job need
    // the same timeout, but only some of them may see the platform's variables.
    const bool by_mpirun = row->is_pod && read_mpi(host.environment).value_or(std::nullopt).has_value();
    if (host.by_starter || host.is_another || by_mpirun) {
        return {row->name, false, {}, row->stop, ""};
    }
    return {row->name, row->is_pod, std::chrono::seconds(row->shutdown_timeout), row->stop, row->failure_file};
}

std::optional<TaskGroup> read_group_of_table(const HostFacts& host, const std::optional<MpiProcess>& mpi) {
    const PlatformFacts facts{host, mpi};
    if (is_started_by_another(facts)) {
        return std::nullopt;
    }
    const PlatformRow* row = find_platform(facts);
    std::optional<TaskGroup> group = row == nullptr ? read_unknown_platform(facts) : row->read(facts);
    if (!group) {
        return std::nullopt;
    }
    if (group->name.empty() && row != nullptr) {
        group->name = std::string("this ") + row->name + " job";
    }
    group->is_of_table = true;
    group->order_variable = group->index_variable;
    if (group->workers.text.empty()) {
        group->workers = {"gpu", "the default in " + group->name};
    }
    return group;
}

}  // namespace ddl::plan
