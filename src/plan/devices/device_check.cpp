#include "plan/devices/device_check.hpp"

#include <algorithm>
#include <functional>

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

// Returns the other launcher, or its flag, that wants a GPU for each worker. The text is empty if there is none.
std::string launcher_with_one_each(const Requested& requested, const LaunchPlan& plan) {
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
    const std::string one_each =
        plan.virtual_local_rank ? "--virtual-local-rank" : launcher_with_one_each(requested, plan);
    if (!one_each.empty() && std::ssize(visible) < plan.workers) {  // MIG instances are counted as they are listed
        return asked.refuse(Flag::kNprocPerNode,
                            line + ", and " + one_each + " gives each worker its own; try " + std::to_string(count));
    }
    plan.notes.push_back(line + ": a program that uses LOCAL_RANK as its GPU index fails from local rank " +
                         std::to_string(count) + " on (\"invalid device ordinal\")");
}

// With --gpus-per-worker no GPU is shared, so the visible GPUs must be enough for all workers.
void check_shares(Asked& asked, const HostFacts& host, const Requested& requested, const Devices& devices,
                  LaunchPlan& plan) {
    const int each = plan.gpus_per_worker;
    const int workers = plan.task && !plan.task->has_own_gpus ? plan.task->local_tasks : plan.workers;
    const int needed = workers * each;
    const int count = device_count(devices.visible, true);
    const std::string narrowed = who_narrows(device_variables(host, plan), devices.inventory);
    const std::string launcher = launcher_with_one_each(requested, plan);
    if (asked.text(Flag::kNprocPerNode) == "cpu") {
        asked.refuse(Flag::kGpusPerWorker, "contradicts " + asked.origin(Flag::kNprocPerNode) + "=cpu",
                     "remove one of them");
    } else if (!launcher.empty()) {
        asked.refuse(Flag::kGpusPerWorker,
                     "contradicts " + launcher + ", whose workers each take the GPU of their LOCAL_RANK",
                     "remove the flag");
    } else if (count < needed) {
        asked.refuse(Flag::kGpusPerWorker,
                     counted_text(workers, "worker") + " with " + counted_text(each, "GPU") + " each, but " +
                         host.host_name + " shows " + (count == 0 ? "none" : "only " + std::to_string(count)) +
                         (narrowed.empty() ? "" : " (" + narrowed + ")"),
                     count >= each ? "start at most " + counted_text(count / each, "worker") + " here"
                     : count > 0   ? "try " + std::to_string(count)
                                   : "remove the flag");
    } else if (each > 1 && std::any_of(devices.visible.begin(), devices.visible.begin() + needed,
                                       std::mem_fn(&VisibleDevice::mig))) {
        asked.refuse(Flag::kGpusPerWorker, "drivers before R570 show a process only one MIG instance",
                     "try 1, or select whole GPUs with --devices");
    } else if (count > needed && count < needed + each) {
        plan.notes.push_back(asked.origin(Flag::kGpusPerWorker) + ": the workers use only " + std::to_string(needed) +
                             " of the " + std::to_string(count) + " visible GPUs");
    }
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
    if (plan.gpus_per_worker > 0) {
        return devices.asked ? check_shares(asked, host, requested, devices, plan) : void();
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
