#include "plan/devices/device_check.hpp"

#include <algorithm>

#include "base/plural.hpp"
#include "base/text.hpp"
#include "plan/devices/amd_devices.hpp"

namespace ddl::plan {
namespace {

// A list that is too short would leave a worker without a device.
void check_chosen(Asked& asked, LaunchPlan& plan) {
    const std::string line =
        std::to_string(plan.devices.size()) + " devices for " + std::to_string(plan.workers) + " workers";
    if (plan.virtual_local_rank) {
        asked.refuse(Flag::kDevices, line);
    }
    plan.notes.push_back(asked.origin(Flag::kDevices) + ": " + line + ", which must share them");
}

void check_lists(Asked& asked, const HostFacts& host, const LaunchPlan& plan) {
    for (const char* name : {"CUDA_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES"}) {
        const Lookup devices = lookup(host.environment, name);
        const auto count = devices.value.empty() ? 0 : static_cast<int>(split(devices.value, ',').size());
        if (devices.found && count < plan.workers) {
            asked.refuse(Flag::kVirtualLocalRank, std::string(name) + "=" + printable(devices.value) + " has " +
                                                      std::to_string(count) + " devices for " +
                                                      std::to_string(plan.workers) + " workers");
        }
    }
}

// Somebody has said that these workers run on processors.
bool is_for_cpus(const Asked& asked, const HostFacts& host, const LaunchPlan& plan) {
    const std::string accelerate = value_for_workers(host, plan, "ACCELERATE_USE_CPU").value_or("");
    return asked.text(Flag::kNprocPerNode) == "cpu" || accelerate == "true" || accelerate == "True" ||
           value_for_workers(host, plan, "DS_ACCELERATOR") == "cpu";
}

// Who wants a GPU for each worker; empty: nobody.
std::string wants_one_each(const Requested& requested, const LaunchPlan& plan) {
    if (plan.virtual_local_rank) {
        return "--virtual-local-rank";
    }
    const bool deepspeed = plan.worker_variables == WorkerVariables::kDeepspeed;
    return requested.gpu_for_each.empty() && deepspeed ? "deepspeed" : requested.gpu_for_each;
}

void compare(Asked& asked, const HostFacts& host, const Requested& requested, const Devices& devices,
             LaunchPlan& plan) {
    const GpuInventory inventory =
        devices.inventory.known || !host.gpus_at_a_glance ? devices.inventory : host.gpus_at_a_glance();
    const DeviceVariables variables = device_variables(host, plan);
    const std::vector<VisibleDevice> visible = visible_devices(variables, inventory);
    const int count = device_count(visible, plan.virtual_local_rank);
    if (const std::string why = why_none_is_left(variables, inventory); !why.empty()) {
        plan.notes.push_back(why + "; unset one of the two");
    }
    if (count == 0 || count >= plan.workers) {
        return;
    }
    const std::string narrowed = who_narrows(variables, inventory);
    const std::string line = std::to_string(plan.workers) + " workers, but " + std::to_string(count) +
                             (count == 1 ? " GPU is" : " GPUs are") + " visible" +
                             (narrowed.empty() ? "" : " (" + narrowed + ")");
    const std::string one_each = wants_one_each(requested, plan);
    if (!one_each.empty() && std::ssize(visible) < plan.workers) {  // MIG instances are counted as they are listed
        return asked.refuse(Flag::kNprocPerNode,
                            line + ", and " + one_each + " gives each worker its own; try " + std::to_string(count));
    }
    plan.notes.push_back(line + ": a program that uses LOCAL_RANK as its GPU index fails from local rank " +
                         std::to_string(count) + " on (\"invalid device ordinal\")");
}

// Slurm gives a task one CPU by default, and a launcher is one task for all GPUs of its node.
void check_cpus_from_slurm(const HostFacts& host, LaunchPlan& plan) {
    constexpr int kSuggestedCpusPerWorker = 4;
    const std::string listed(lookup(host.environment, "CUDA_VISIBLE_DEVICES").value);
    const std::int64_t gpus = parse_integer(lookup(host.environment, "SLURM_GPUS_ON_NODE").value)
                                  .value_or(std::ssize(visible_devices(listed, {})));
    const bool is_like_first_node = parse_integer(lookup(host.environment, "SLURM_NODEID").value).value_or(0) > 0 &&
                                    !lookup(host.environment, "SLURM_HET_SIZE").found;
    if (!is_like_first_node && host.cpus < std::min<std::int64_t>(plan.workers, gpus)) {
        plan.notes.push_back(std::to_string(plan.workers) + " workers share " + counted_text(host.cpus, "CPU") +
                             ", so their GPUs will wait; ask Slurm for more, for example with --cpus-per-task=" +
                             std::to_string(kSuggestedCpusPerWorker * plan.workers) + " for both sbatch and srun");
    }
}

}  // namespace

void check_devices(Asked& asked, const HostFacts& host, const Requested& requested, const Devices& devices,
                   LaunchPlan& plan) {
    if (plan.platform.is_slurm && !host.is_another && !is_for_cpus(asked, host, plan)) {
        check_cpus_from_slurm(host, plan);
    }
    if (asked.given(Flag::kDevices)) {
        return std::ssize(plan.devices) < plan.workers ? check_chosen(asked, plan) : void();
    }
    if (plan.virtual_local_rank) {
        check_lists(asked, host, plan);
    }
    if (plan.workers > 1 && !host.is_another && !is_for_cpus(asked, host, plan)) {
        compare(asked, host, requested, devices, plan);
    }
}

}  // namespace ddl::plan
