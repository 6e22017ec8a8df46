#include "core/agent/hardware_judge.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdlib>
#include <utility>

#include "base/text.hpp"
#include "plan/devices/devices.hpp"

namespace ddl::core {
namespace {

// These are the GPU error codes (Xids) for which NVIDIA's Xid catalog prescribes a reset or a reboot. Codes such as 13,
// 31, 43 and 94 are left out, because it prescribes only a restart of the program for them. If a memory error has
// caused Xid 94, the ECC counter reveals that.
constexpr auto kDeviceXids = std::to_array<std::pair<int, const char*>>({{48, "double-bit ECC error"},
                                                                         {62, "microcontroller halted"},
                                                                         {64, "memory could not be remapped"},
                                                                         {74, "NVLink error"},
                                                                         {79, "fallen off the bus"},
                                                                         {95, "uncontained memory error"},
                                                                         {110, "security fault"},
                                                                         {119, "GSP timeout"},
                                                                         {120, "GSP error"},
                                                                         {136, "link training failed"},
                                                                         {140, "unrecovered ECC error"},
                                                                         {143, "initialisation failed"},
                                                                         {158, "fatal timeout"}});
constexpr int kXidOffTheBus = 79;
// The values of nvmlDeviceGpuRecoveryAction_t that ask for a reset or a reboot. The value 5 is left out, because it
// concerns the whole NVLink domain and not this node.
constexpr std::array kResetActions = {1U, 4U, 6U};
constexpr std::array kRebootActions = {2U, 7U};
// The driver sets this recovery action on healthy GPUs when the NVLink fabric changes, and clears it once their traffic
// to other GPUs has ended.
constexpr unsigned kDrainPeerTraffic = 3;

bool has_new_xid(const GpuHealth& before, const GpuHealth& now, int xid) {
    return now.xids.contains(xid) && (!before.xids.contains(xid) || now.xids.at(xid) > before.xids.at(xid));
}

// Describes what is wrong with the GPU and how to repair it. The finding's text is empty if the GPU is healthy.
HardwareFinding gpu_fault(int index, const GpuHealth& before, const GpuHealth& now) {
    std::vector<std::string> signs;
    if (now.is_lost) {
        signs.emplace_back("is lost (fallen off the bus)");
    }
    if (now.recovery_action == kDrainPeerTraffic) {
        signs.emplace_back("has not drained its peer traffic");
    }
    const std::size_t transient_signs = signs.size();
    if (before.ecc_errors && now.ecc_errors > before.ecc_errors) {
        const std::uint64_t count = now.ecc_errors.value_or(0) - *before.ecc_errors;
        signs.push_back("has " + std::to_string(count) + " new uncorrectable ECC error" + (count == 1 ? "" : "s"));
    }
    for (const auto& [xid, meaning] : kDeviceXids) {
        if (has_new_xid(before, now, xid)) {
            signs.push_back("reported Xid " + std::to_string(xid) + " (" + meaning + ")");
        }
    }
    const bool asks_for_reboot = std::ranges::count(kRebootActions, now.recovery_action) > 0;
    if (asks_for_reboot || std::ranges::count(kResetActions, now.recovery_action) > 0) {
        signs.emplace_back(asks_for_reboot ? "asks for a reboot" : "asks for a reset");
    }
    if (signs.empty()) {
        return {};
    }
    const std::string& id = now.gpu.pci.empty() ? now.gpu.uuid : now.gpu.pci;
    const bool needs_reboot = asks_for_reboot || now.is_lost || has_new_xid(before, now, kXidOffTheBus);
    const std::string text =
        "GPU " + std::to_string(index) + (id.empty() ? " " : " (" + id + ") ") + join(signs, " and ") +
        (needs_reboot ? ": reboot the node" : ": drain the node and run nvidia-smi -r -i " + std::to_string(index));
    return {.text = text, .may_pass = signs.size() == transient_signs};
}

// Returns the indexes in `gpus` of the GPUs that CUDA_VISIBLE_DEVICES selects. A lost GPU no longer reports its UUID,
// so if a UUID in the variable matches no GPU, all lost GPUs are included.
std::vector<int> visible_gpus(const std::optional<std::string>& variable, const std::vector<GpuHealth>& gpus) {
    GpuInventory inventory{true};
    for (const GpuHealth& one : gpus) {
        inventory.gpus.push_back(one.gpu);
    }
    const std::vector<plan::VisibleDevice> devices = plan::visible_devices(variable, inventory);
    std::vector<int> places;
    const auto add = [&places](int place) {
        if (place >= 0 && std::ranges::count(places, place) == 0) {
            places.push_back(place);
        }
    };
    for (const plan::VisibleDevice& device : devices) {
        add(device.gpu);
    }
    const bool lacks_uuid = variable && variable->starts_with("GPU-") && split(*variable, ',').size() > devices.size();
    for (int place = 0; lacks_uuid && place < std::ssize(gpus); ++place) {
        add(gpus[static_cast<std::size_t>(place)].is_lost ? place : -1);
    }
    return places;
}

// Whether NCCL is told not to use InfiniBand. Like NCCL, this parses NCCL_IB_DISABLE with strtoll(), and compares
// NCCL_NET without regard to case.
bool is_infiniband_off(const HardwareUse& use) {
    const auto lower = [](unsigned char letter) {
        return std::tolower(letter);
    };
    return std::strtoll(use.ib_disable.c_str(), nullptr, 0) != 0 ||
           std::ranges::equal(use.network, std::string_view("socket"), {}, lower);
}

}  // namespace

bool is_port_selected(std::string_view port, std::string_view adapters) {
    const bool excludes = adapters.starts_with('^');
    adapters.remove_prefix(excludes ? 1 : 0);
    const bool is_exact = adapters.starts_with('=');
    adapters.remove_prefix(is_exact ? 1 : 0);
    const std::vector<std::string_view> own = split(port, ':');
    const auto names_it = [&own, is_exact](std::string_view entry) {
        const std::vector<std::string_view> named = split(entry, ':');
        return (is_exact ? own[0] == named[0] : own[0].starts_with(named[0])) &&
               (named.size() == 1 || named[1].empty() || parse_integer(trim(named[1])) == parse_integer(own.back()));
    };
    std::vector<std::string_view> entries = split(adapters, ',');
    std::erase_if(entries, [](std::string_view entry) { return entry.empty() || entry.starts_with(':'); });
    return (entries.empty() || std::ranges::any_of(entries, names_it)) != excludes;
}

void HardwareJudge::add_devices(const std::vector<GpuHealth>& gpus) {
    int place = 0;
    for (const int index : visible_gpus(use_.devices, gpus)) {
        const GpuHealth& gpu = gpus[static_cast<std::size_t>(index)];
        devices_.push_back({index, place, gpu, gpu, unowned_bytes(gpu).value_or(gpu.used_bytes)});
        place += gpu.is_lost ? 0 : 1;
    }
}

void HardwareJudge::update(Device& device, const HardwareReading& reading) {
    // The UUID is empty if NVML failed in the first reading. The GPU is then matched by its index.
    const std::string& uuid = device.now.gpu.uuid;
    const auto found = std::ranges::find_if(reading.gpus, [&device, &reading, &uuid](const GpuHealth& one) {
        return !one.is_lost && (uuid.empty() ? &one - reading.gpus.data() == device.index : one.gpu.uuid == uuid);
    });
    if (found == reading.gpus.end()) {
        device.now.is_lost |= !reading.gpus.empty();
        return;
    }
    device.now = *found;
    if (found->recovery_action == kDrainPeerTraffic && !living_.empty()) {
        // This is no fault yet, because the GPU's peer traffic may go on as long as workers run.
        device.now.recovery_action = 0;
    }
    std::map<int, int> ranks_by_pid = reading.children;
    for (const auto& [local_rank, pid] : living_) {
        ranks_by_pid[pid] = local_rank;
    }
    std::int64_t most_bytes = 0;
    for (const auto& [pid, bytes] : found->process_bytes) {
        most_bytes = ranks_by_pid.contains(pid) ? std::max(most_bytes, bytes) : most_bytes;
    }
    device.local_ranks.clear();
    for (const auto& [pid, local_rank] : ranks_by_pid) {
        if (found->process_bytes.contains(pid)) {
            if (most_bytes == 0 || found->process_bytes.at(pid) >= most_bytes / 2) {
                device.local_ranks.push_back(local_rank);
            }
            device.has_had_worker = true;
            located_.insert(local_rank);
        }
    }
    // While no worker has exited and the driver lists processes, memory that no listed process holds must belong to
    // somebody else, such as a desktop or another container.
    if (ended_.empty() && !found->process_bytes.empty()) {
        device.others_bytes = unowned_bytes(*found).value_or(device.others_bytes);
    }
}

void HardwareJudge::on_reading(const HardwareReading& reading) {
    if (devices_.empty()) {
        add_devices(reading.gpus);
    }
    for (Device& device : devices_) {
        update(device, reading);
    }
    // Ignore the ports if the job does not need them, even if they are open. NCCL opens adapters in a single-node job
    // too, and MPI may open the adapters that NCCL is told not to use.
    if (nodes_ == 1 || is_infiniband_off(use_)) {
        ports_.clear();
        return;
    }
    for (auto& [name, port] : ports_) {
        port.is_up = false;  // A port that is missing from the reading counts as down.
    }
    for (const PortHealth& port : reading.ports) {
        if (port.is_up && (port.is_open || ports_.contains(port.name)) && is_port_selected(port.name, use_.adapters)) {
            ports_[port.name].is_up = true;
        }
    }
}

void HardwareJudge::mark_faults_old() {
    for (Device& device : devices_) {
        device.before = device.now;
    }
    for (auto& [name, port] : ports_) {
        port.was_up = port.is_up;
    }
}

void HardwareJudge::begin_round(int nodes) {
    nodes_ = nodes;
    ended_.clear();
    for (Device& device : devices_) {
        device.others_bytes = unowned_bytes(device.now).value_or(device.now.used_bytes);
    }
}

void HardwareJudge::on_worker_started(int local_rank, int pid) {
    living_[local_rank] = pid;
}

void HardwareJudge::on_worker_ended(int local_rank) {
    if (const auto worker = living_.extract(local_rank)) {
        ended_.insert(worker.mapped());
    }
}

HardwareFinding HardwareJudge::finding() const {
    constexpr std::size_t kMostNamed = 3;
    HardwareFinding fault;
    std::vector<std::string> texts;
    const auto add = [&fault, &texts](std::string text, bool is_new, int local_rank) {
        const bool comes_first = texts.empty() || (is_new && !fault.is_new);
        texts.insert(comes_first ? texts.begin() : texts.end(), std::move(text));
        if (comes_first) {
            fault = {"", is_new, local_rank, fault.may_pass};
        }
    };
    for (const Device& one : devices_) {
        if (const HardwareFinding own = gpu_fault(one.index, one.before, one.now); !own.text.empty() && is_used(one)) {
            fault.may_pass &= own.may_pass;
            add(own.text, own.text != gpu_fault(one.index, one.before, one.before).text, owner_of(one));
        }
    }
    for (const auto& [name, port] : ports_) {
        if (!port.is_up) {
            add("InfiniBand port " + name + " was up and is down: check its cable and switch port", port.was_up, -1);
        }
    }
    const std::size_t more = texts.size() - std::min(texts.size(), kMostNamed);
    texts.resize(texts.size() - more);
    fault.text = join(texts, "; ") + (more > 0 ? "; and " + std::to_string(more) + " more" : "");
    return fault;
}

std::string HardwareJudge::late_memory() const {
    // Ignore up to a twentieth of a GPU's memory. The driver's own use varies, and so little is not worth waiting for.
    constexpr std::int64_t kSlackShare = 20;
    const bool lists_processes =
        std::ranges::any_of(devices_, [](const Device& one) { return !one.now.process_bytes.empty(); });
    if (!living_.empty() && !lists_processes) {
        // Without a list of processes, the used memory may belong to the workers that are still running.
        return "";
    }
    for (const Device& device : devices_) {
        const std::int64_t late = unowned_bytes(device.now).value_or(0) - device.others_bytes;
        if (is_used(device) && late > device.now.total_bytes / kSlackShare) {
            return decimal(static_cast<double>((late * 10) >> 30) / 10) + " GiB of GPU " + std::to_string(device.index);
        }
    }
    return "";
}

std::vector<GpuLoad> HardwareJudge::loads() const {
    std::vector<GpuLoad> loads;
    for (const Device& one : devices_) {
        if (is_used(one) && !one.now.is_lost) {
            loads.push_back({one.index, one.has_had_worker ? one.local_ranks : std::vector{owner_of(one)},
                             one.now.busy_percent, one.now.clock_reasons, one.now.clock_percent});
        }
    }
    return loads;
}

int HardwareJudge::owner_of(const Device& device) const {
    const int local_rank = device.place / use_.gpus_per_worker;
    return local_rank < use_.workers ? local_rank : -1;
}

bool HardwareJudge::is_used(const Device& device) const {
    const int owner = owner_of(device);
    return device.has_had_worker || (owner >= 0 && (use_.gpus_per_worker > 1 || !located_.contains(owner)));
}

// Returns the used GPU memory that no living process holds. Returns nullopt if that is unknown, as under MIG, where the
// processes of other GPU instances are not listed.
std::optional<std::int64_t> HardwareJudge::unowned_bytes(const GpuHealth& gpu) const {
    std::int64_t bytes = gpu.used_bytes;
    for (const auto& [pid, own] : gpu.process_bytes) {
        if (own < 0) {
            return std::nullopt;
        }
        bytes -= ended_.contains(pid) ? 0 : own;
    }
    return gpu.gpu.mig || gpu.total_bytes == 0 ? std::nullopt : std::optional(std::max<std::int64_t>(bytes, 0));
}

void LastingFault::on_finding(const HardwareFinding& finding, Instant now) {
    constexpr Duration kMinFaultDuration = std::chrono::milliseconds(500);
    const Instant since = seen_since_.value_or(now);
    seen_since_ = finding.text.empty() ? std::nullopt : std::optional(since);
    const bool has_lasted = now - since >= (finding.may_pass ? std::max(limit_, kMinFaultDuration) : kMinFaultDuration);
    fault_ = has_lasted ? wire::HardwareFault{finding.text, finding.is_new, finding.local_rank} : wire::HardwareFault();
}

}  // namespace ddl::core
