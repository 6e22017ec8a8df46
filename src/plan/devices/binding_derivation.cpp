#include "plan/devices/binding_derivation.hpp"

#include <algorithm>
#include <array>
#include <iterator>
#include <optional>
#include <utility>

#include "base/cpu_list.hpp"
#include "base/text.hpp"
#include "plan/devices/binding.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {
namespace {

constexpr const char* kVisible = "CUDA_VISIBLE_DEVICES";
constexpr const char* kVisibleOnAmd = "HIP_VISIBLE_DEVICES";  // goes before the other one there

// What --bind or --numa-binding asks for.
struct Wish {
    BindRequest request;
    std::optional<std::vector<int>> shared_cpus;  // --bind=list; empty list: one of each core
};

bool is_bound(const Asked& asked) {
    return asked.given(Flag::kNumaBinding) || (asked.given(Flag::kBind) && asked.text(Flag::kBind) != "none");
}

bool needs_devices(const Asked& asked, const LaunchPlan& plan) {
    const std::string workers = asked.text(Flag::kNprocPerNode);
    const bool is_slurms_share = plan.task && plan.task->has_own_gpus && !asked.typed(Flag::kGpusPerWorker);
    return asked.given(Flag::kDevices) || workers == "gpu" || workers == "auto" || is_bound(asked) ||
           plan.virtual_local_rank || (plan.gpus_per_worker > 0 && !is_slurms_share);
}

void choose(Asked& asked, const HostFacts& host, Devices& devices) {
    const bool amd = devices.inventory.make == GpuMake::kAmd;
    if (!asked.text(Flag::kDevices).empty() && !amd && lookup(host.environment, kVisibleOnAmd).found) {
        asked.refuse(Flag::kDevices, "HIP_VISIBLE_DEVICES is set; select AMD GPUs with that variable instead");
    }
    devices.visible = asked.value(Flag::kDevices, devices.visible, [&devices](std::string_view text) {
        return choose_devices(text, devices.visible, devices.inventory);
    });
}

// CUDA puts the fastest GPU first unless it is told otherwise. If every GPU has a worker, the order only decides which
// rank gets which, and binding needs it to be ours. Otherwise it decides which GPUs work, and stays the user's choice.
void settle_order(const Asked& asked, const HostFacts& host, const Devices& devices, LaunchPlan& plan) {
    constexpr const char* kOrder = "CUDA_DEVICE_ORDER";
    const std::optional<std::string> order = value_for_workers(host, plan, kOrder);
    if (std::none_of(devices.visible.begin(), devices.visible.end(), [&](const VisibleDevice& device) {
            return index_is_ambiguous(device, devices.inventory, order.value_or(""));
        })) {
        return;
    }
    const std::size_t gpus = devices.inventory.gpus.size();
    const auto used = static_cast<std::size_t>(plan.workers * std::max(1, plan.gpus_per_worker));
    if (is_bound(asked) && !order && devices.visible.size() == gpus && used >= gpus) {
        plan.fixed_environment.push_back({kOrder, "PCI_BUS_ID", "binding to GPUs of several models"});
    } else if (is_bound(asked) || asked.given(Flag::kDevices) || devices.visible.size() == gpus) {
        plan.notes.emplace_back(
            "this node has different GPU models, which CUDA may number differently from ddlaunch: set "
            "CUDA_DEVICE_ORDER=PCI_BUS_ID, or select GPUs by UUID");
    }
}

void note_instances(const Devices& devices, LaunchPlan& plan) {
    const int each = device_count(devices.visible, true);
    if (!plan.virtual_local_rank && plan.gpus_per_worker == 0 && each > 1 &&
        device_count(devices.visible, false) == 1) {
        plan.notes.push_back(std::to_string(each) +
                             " MIG instances are visible, but drivers before R570 show a process only one; use "
                             "--virtual-local-rank to give each worker its own");
    }
}

// The job may well run on the other GPUs, but with another world size than its owner expects.
void note_missing(const Asked& asked, const HostFacts& host, const Devices& devices, LaunchPlan& plan) {
    const std::string workers = asked.text(Flag::kNprocPerNode);
    const std::optional<std::string> list = value_for_workers(host, plan, kVisible);
    const bool lacks_listed =
        list && devices.visible.size() < split(trim(*list), ',').size() && !list->empty() && *list != "-1";
    if ((workers != "gpu" && workers != "auto") || asked.given(Flag::kDevices) || (list && !lacks_listed)) {
        return;
    }
    const std::string counted =
        "; --nproc-per-node=" + workers + " counts only " + std::to_string(devices.visible.size());
    for (const int index : devices.inventory.lost) {
        plan.notes.push_back("the driver cannot reach GPU " + std::to_string(index) + " (lost? reboot the node)" +
                             counted);
    }
    if (lacks_listed && devices.inventory.lost.empty() && !devices.visible.empty() &&
        devices.inventory.make == GpuMake::kNvidia) {
        plan.notes.push_back(std::string(kVisible) + "=" + printable(*list) + " names a GPU that is not there" +
                             counted);
    }
}

template <std::size_t kCount>
Result<BindMode> mode_named(std::string_view text, const std::array<std::pair<const char*, BindMode>, kCount>& names) {
    std::vector<std::string> known;
    for (const auto& [name, mode] : names) {
        if (text == name) {
            return mode;
        }
        known.emplace_back(name);
    }
    return fail(quoted(text) + " is not one of " + join(known, ", "));
}

// torchrun's: no memory policy, and a node's cores are shared out among all GPUs.
Result<Wish> numa_wish(std::string_view text) {
    constexpr std::array<std::pair<const char*, BindMode>, 4> kNames = {{{"node", BindMode::kNuma},
                                                                         {"socket", BindMode::kSocket},
                                                                         {"exclusive", BindMode::kCores},
                                                                         {"core-complex", BindMode::kCoreComplex}}};
    const Result<BindMode> mode = mode_named(text, kNames);
    if (!mode) {
        return unexpected(mode.error());
    }
    Wish wish;
    wish.request.mode = *mode;
    wish.request.for_all_gpus = true;
    wish.request.prefer_local_memory = false;
    return wish;
}

Result<Wish> bind_wish(std::string_view text) {
    constexpr std::string_view kList = "list:";
    constexpr std::array<std::pair<const char*, BindMode>, 4> kNames = {{{"numa", BindMode::kNuma},
                                                                         {"socket", BindMode::kSocket},
                                                                         {"cores", BindMode::kCores},
                                                                         {"core-complex", BindMode::kCoreComplex}}};
    Wish wish;
    if (text == "list" || text.starts_with(kList)) {
        const auto cpus =
            text == "list" ? Result<std::vector<int>>(std::vector<int>()) : parse_cpu_list(text.substr(kList.size()));
        if (!cpus) {
            return unexpected(cpus.error());
        }
        wish.shared_cpus = *cpus;
        return wish;
    }
    const Result<BindMode> mode = mode_named(text, kNames);
    if (!mode) {
        return fail(mode.error().message + ", list:CPUS, none");
    }
    wish.request.mode = *mode;
    return wish;
}

std::optional<Wish> read_wish(Asked& asked) {
    const Result<Wish> none = Wish();
    if (!is_bound(asked)) {
        return std::nullopt;
    }
    if (asked.given(Flag::kBind) && asked.given(Flag::kNumaBinding)) {
        asked.refuse(Flag::kBind, "given together with " + asked.origin(Flag::kNumaBinding) + "; keep one of them");
    }
    return asked.given(Flag::kBind) ? asked.value(Flag::kBind, *none, bind_wish)
                                    : asked.value(Flag::kNumaBinding, *none, numa_wish);
}

std::vector<std::string> addresses_of(const Devices& devices) {
    std::vector<std::string> addresses;
    for (const VisibleDevice& device : devices.visible) {
        addresses.push_back(device.gpu < 0 ? "" : devices.inventory.gpus[static_cast<std::size_t>(device.gpu)].pci);
    }
    return addresses;
}

int unbound_threads(const HostFacts& host, int workers) {
    const double quota = host.cpu_quota();
    const double cores = quota > 0 ? std::min<double>(host.cores(), quota) : host.cores();
    return std::max(1, static_cast<int>(cores / workers));
}

}  // namespace

std::optional<std::string> value_for_workers(const HostFacts& host, const LaunchPlan& plan, const char* name) {
    for (const auto* variables : {&plan.fixed_environment, &plan.inherited_environment}) {
        for (const Variable& variable : *variables) {
            if (variable.name == name) {
                return variable.value;
            }
        }
    }
    const Lookup inherited = lookup(host.environment, name);
    return inherited.found ? std::optional<std::string>(inherited.value) : std::nullopt;
}

DeviceVariables device_variables(const HostFacts& host, const LaunchPlan& plan) {
    return {value_for_workers(host, plan, kVisible), value_for_workers(host, plan, kVisibleOnAmd),
            value_for_workers(host, plan, "ROCR_VISIBLE_DEVICES")};
}

Devices derive_devices(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    constexpr int kMostPerWorker = 1024;
    plan.gpus_per_worker = asked.value(Flag::kGpusPerWorker, 0,
                                       [](std::string_view text) { return parse_count(text, 1, kMostPerWorker); });
    Devices devices;
    if (!needs_devices(asked, plan)) {
        return devices;
    }
    devices.asked = true;
    devices.inventory = host.gpus();
    devices.visible = visible_devices(device_variables(host, plan), devices.inventory);
    choose(asked, host, devices);
    std::transform(devices.visible.begin(), devices.visible.end(), std::back_inserter(plan.devices),
                   [](const VisibleDevice& device) { return device.text; });
    if (asked.given(Flag::kDevices)) {
        const bool amd = devices.inventory.make == GpuMake::kAmd;
        plan.fixed_environment.push_back(
            {amd ? kVisibleOnAmd : kVisible, join(plan.devices, ","), asked.origin(Flag::kDevices)});
    }
    note_missing(asked, host, devices, plan);
    note_instances(devices, plan);
    return devices;
}

int workers_for(const Devices& devices, const LaunchPlan& plan) {
    if (plan.gpus_per_worker == 0) {
        return device_count(devices.visible, plan.virtual_local_rank);
    }
    // If the GPUs do not suffice for one worker, check_devices() says so.
    return std::max(1, device_count(devices.visible, true) / plan.gpus_per_worker);
}

void derive_binding(Asked& asked, const HostFacts& host, const Devices& devices, LaunchPlan& plan) {
    settle_order(asked, host, devices, plan);
    const std::optional<Wish> wish = read_wish(asked);
    if (!wish || asked.error()) {
        return;
    }
    const Flag flag = asked.given(Flag::kBind) ? Flag::kBind : Flag::kNumaBinding;
    const Result<Topology> topology = host.topology(addresses_of(devices));
    if (!topology) {
        asked.refuse(flag, topology.error().message);
        return;
    }
    BindRequest request = wish->request;
    request.workers = plan.workers;
    request.gpus_per_worker = std::max(1, plan.gpus_per_worker);
    request.gpu_nodes = topology->gpu_nodes;
    auto placements =
        wish->shared_cpus ? share_cpus(*topology, plan.workers, *wish->shared_cpus) : bind_workers(*topology, request);
    if (!placements) {
        asked.refuse(flag, placements.error().message);
        return;
    }
    if (asked.text(Flag::kOmp) == "auto" && wish->shared_cpus) {
        set_threads_by_cpus(host.cpu_quota(), *placements);
    } else if (asked.text(Flag::kOmp) == "auto") {
        set_threads(*topology, host.cpu_quota(), *placements);
    }
    plan.placements = *std::move(placements);
    plan.binding = asked.origin(flag) + " " + asked.text(flag);
    if (topology->made_up) {
        plan.notes.emplace_back(
            "cannot bind, because HWLOC_XMLFILE or HWLOC_SYNTHETIC replaces this machine's topology");
    }
}

void derive_threads(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    const bool automatic = asked.text(Flag::kOmp) == "auto";
    if (automatic && !plan.placements.empty()) {
        return;  // each placement has its own number
    }
    const int by_rule = asked.value(Flag::kOmp, 0, [&](std::string_view text) -> Result<int> {
        if (automatic) {
            return unbound_threads(host, plan.workers);
        }
        const Result<int> count = parse_count(text, 1, 1'000'000);
        return count ? count : fail(count.error().message + "; try a number or auto");
    });
    if (by_rule > 0) {
        plan.fixed_environment.push_back({"OMP_NUM_THREADS", std::to_string(by_rule), asked.origin(Flag::kOmp)});
    } else if (plan.workers > 1 && plan.worker_variables == WorkerVariables::kTorchrun &&
               !value_for_workers(host, plan, "OMP_NUM_THREADS")) {
        plan.fixed_environment.push_back({"OMP_NUM_THREADS", "1", "default with several workers"});
        plan.notes.emplace_back("OMP_NUM_THREADS is not set, so each worker gets 1 thread; for more, pass --omp auto");
    } else if (const auto threads = value_for_workers(host, plan, "OMP_NUM_THREADS");
               plan.workers > 1 && !plan.platform.name.empty() && threads && *threads != "1" &&
               *threads == lookup(host.environment, "NCPUS").value) {
        plan.notes.push_back(
            plan.platform.name + " has set OMP_NUM_THREADS=" + std::string(*threads) +
            " for the whole node, and every worker inherits it; --omp auto divides the cores among them");
    }
}

}  // namespace ddl::plan
