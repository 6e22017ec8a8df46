#include "os/nvml.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <memory>
#include <string>

#include "os/gpus.hpp"
#include "os/module.hpp"

namespace ddl::os {
namespace {

// The few types and numbers of nvml.h that are needed here; its interface is stable, old names stay.
using Device = void*;
constexpr const char* kNvmlFile = "libnvidia-ml.so.1";
constexpr int kOk = 0;
constexpr int kGpuIsLost = 15;
constexpr int kResetRequired = 16;
// Why a GPU that we may use has no handle: power cables, interrupts, and "unknown", as a lost one often is.
constexpr std::array kUnreachable = {8, 11, kGpuIsLost, kResetRequired, 999};
constexpr unsigned long long kXidEvent = 8;
constexpr unsigned kTextBytes = 96;  // of a name or a UUID, at most

struct ProcessInfo {  // nvmlProcessInfo_v1_t, which belongs to the function without a suffix
    unsigned pid;
    unsigned long long bytes;  // all ones: unknown
};

struct Utilization {  // nvmlUtilization_t, in percent
    unsigned gpu;
    unsigned memory;
};

struct PciInfo {  // nvmlPciInfo_t, as nvmlDeviceGetPciInfo_v3 fills it
    char old_address[16];
    unsigned domain;
    unsigned bus;
    unsigned device;
    unsigned pci_device_id;
    unsigned pci_subsystem_id;
    char address[32];
};

struct MemoryInfo {  // nvmlMemory_t
    unsigned long long total;
    unsigned long long free;
    unsigned long long used;
};

struct FieldValue {  // nvmlFieldValue_t, whose value is a union
    unsigned id;
    unsigned scope;
    long long timestamp;
    long long latency;
    int type;
    int result;
    unsigned value;
    unsigned rest_of_value;
};

struct EventData {  // nvmlEventData_t
    Device device;
    unsigned long long type;
    unsigned long long data;
    unsigned gpu_instance;
    unsigned compute_instance;
};

class Nvml {
public:
    Nvml() : library_(SharedLibrary::open(kNvmlFile)) {
        if (!library_) {
            return;
        }
        library_->find("nvmlInit_v2", init_);
        library_->find("nvmlShutdown", shutdown_);
        library_->find("nvmlSystemGetDriverVersion", driver_);
        library_->find("nvmlDeviceGetCount_v2", count_);
        library_->find("nvmlDeviceGetHandleByIndex_v2", by_index_);
        library_->find("nvmlDeviceGetUUID", uuid_);
        library_->find("nvmlDeviceGetName", name_);
        library_->find("nvmlDeviceGetComputeRunningProcesses", processes_);
        library_->find("nvmlDeviceGetUtilizationRates", utilization_);
        library_->find("nvmlDeviceGetCurrentClocksEventReasons", clock_reasons_);
        if (clock_reasons_ == nullptr) {  // Older drivers have only this name, which is now deprecated.
            library_->find("nvmlDeviceGetCurrentClocksThrottleReasons", clock_reasons_);
        }
        library_->find("nvmlDeviceGetClockInfo", clock_);
        library_->find("nvmlDeviceGetMaxClockInfo", max_clock_);
        library_->find("nvmlDeviceGetPciInfo_v3", pci_);
        library_->find("nvmlDeviceGetMigMode", mig_mode_);
        library_->find("nvmlDeviceGetMaxMigDeviceCount", most_instances_);
        library_->find("nvmlDeviceGetMigDeviceHandleByIndex", instance_);
        library_->find("nvmlDeviceGetMemoryInfo", memory_);
        library_->find("nvmlDeviceGetNumaNodeId", numa_node_);
        library_->find("nvmlDeviceGetTotalEccErrors", ecc_errors_);
        library_->find("nvmlDeviceGetFieldValues", fields_);
        library_->find("nvmlEventSetCreate", create_events_);
        library_->find("nvmlDeviceRegisterEvents", register_events_);
        library_->find("nvmlEventSetWait_v2", next_event_);
        library_->find("nvmlEventSetFree", free_events_);
        started_ = init_ != nullptr && shutdown_ != nullptr && count_ != nullptr && by_index_ != nullptr &&
                   uuid_ != nullptr && init_() == kOk;
    }
    Nvml(const Nvml&) = delete;
    Nvml& operator=(const Nvml&) = delete;
    ~Nvml() {
        if (events_ != nullptr && free_events_ != nullptr) {
            free_events_(events_);
        }
        if (started_) {
            shutdown_();
        }
        if (library_) {
            library_->unload();
        }
    }

    [[nodiscard]] std::optional<GpuInventory> gpus() const {
        unsigned count = 0;
        if (!started_ || count_(&count) != kOk) {
            return std::nullopt;
        }
        GpuInventory inventory{true};
        for (unsigned index = 0; index < count; ++index) {
            Device device = nullptr;
            if (const int result = by_index_(index, &device); result == kOk) {  // else we may not use it, or cannot
                inventory.gpus.push_back(describe(device));
            } else if (std::ranges::count(kUnreachable, result) > 0) {
                inventory.lost.push_back(static_cast<int>(index));
            }
        }
        return inventory;
    }

    [[nodiscard]] std::vector<GpuHealth> health() {
        collect_xids();
        std::vector<GpuHealth> all;
        unsigned count = 0;
        const bool known = started_ && count_(&count) == kOk;
        for (unsigned index = 0; known && index < count; ++index) {
            Device device = nullptr;
            if (const int result = by_index_(index, &device); result == kOk) {
                all.push_back(health_of(device));
            } else if (std::ranges::count(kUnreachable, result) > 0) {
                all.push_back({.is_lost = true});
            }
        }
        return all;
    }

    [[nodiscard]] std::string driver() const {
        std::array<char, kTextBytes> version{};
        return started_ && driver_ != nullptr && driver_(version.data(), kTextBytes - 1) == kOk ? version.data()
                                                                                                : std::string();
    }

private:
    [[nodiscard]] static std::string text(int (*ask)(Device, char*, unsigned), Device device) {
        std::array<char, kTextBytes> bytes{};
        return ask != nullptr && ask(device, bytes.data(), kTextBytes - 1) == kOk ? bytes.data() : std::string();
    }

    [[nodiscard]] std::vector<ProcessInfo> processes_of(Device device) const {
        constexpr unsigned kMost = 1024;
        std::vector<ProcessInfo> infos(kMost);
        unsigned count = kMost;
        const bool told = processes_ != nullptr && processes_(device, &count, infos.data()) == kOk;
        infos.resize(told ? std::min(count, kMost) : 0);
        return infos;
    }

    [[nodiscard]] bool is_numa_node(Device device) const {
        unsigned node = 0;
        return numa_node_ != nullptr && numa_node_(device, &node) == kOk && static_cast<int>(node) >= 0;
    }

    void collect_xids() {
        constexpr int kMostAtOnce = 10'000;
        if (started_ && events_ == nullptr && create_events_ != nullptr && create_events_(&events_) != kOk) {
            events_ = nullptr;
        }
        EventData event{};
        for (int i = 0; i < kMostAtOnce && !xids_.empty() && next_event_(events_, &event, 0) == kOk; ++i) {
            ++xids_[event.device][static_cast<int>(event.data)];
        }
    }

    void read_clocks(Device device, GpuHealth& health) const {
        constexpr int kSmClock = 1;
        if (unsigned long long reasons = 0; clock_reasons_ != nullptr && clock_reasons_(device, &reasons) == kOk) {
            health.clock_reasons = reasons;
        }
        unsigned now = 0;
        unsigned most = 0;
        if (clock_ != nullptr && max_clock_ != nullptr && clock_(device, kSmClock, &now) == kOk &&
            max_clock_(device, kSmClock, &most) == kOk && most > 0) {
            health.clock_percent = static_cast<int>(100ULL * std::min(now, most) / most);
        }
    }

    [[nodiscard]] GpuHealth health_of(Device device) {
        constexpr int kUncorrected = 1;
        constexpr int kSinceDriverLoad = 0;
        constexpr unsigned kRecoveryActionField = 230;
        constexpr unsigned kActionReset = 1;
        GpuHealth health{describe(device)};
        const auto is_told = [&health](int result) {
            health.is_lost |= result == kGpuIsLost;
            health.recovery_action = result == kResetRequired ? kActionReset : health.recovery_action;
            return result == kOk;
        };
        if (FieldValue field{kRecoveryActionField, 0, 0, 0, 0, kOk, 0, 0};
            fields_ != nullptr && is_told(fields_(device, 1, &field)) && is_told(field.result)) {
            health.recovery_action = field.value;
        }
        if (unsigned long long count = 0;
            ecc_errors_ != nullptr && is_told(ecc_errors_(device, kUncorrected, kSinceDriverLoad, &count))) {
            health.ecc_errors = count;
        }
        if (MemoryInfo memory{}; memory_ != nullptr && is_told(memory_(device, &memory))) {
            health.total_bytes = static_cast<std::int64_t>(memory.total);
            health.used_bytes = static_cast<std::int64_t>(memory.used);
        }
        if (Utilization use{}; utilization_ != nullptr && utilization_(device, &use) == kOk) {
            health.busy_percent = static_cast<int>(use.gpu);
            health.memory_percent = static_cast<int>(use.memory);
        }
        read_clocks(device, health);
        std::int64_t listed_bytes = 0;
        for (const ProcessInfo& info : processes_of(device)) {
            health.process_bytes[static_cast<int>(info.pid)] += static_cast<std::int64_t>(info.bytes);
            listed_bytes += std::max<std::int64_t>(static_cast<std::int64_t>(info.bytes), 0);
        }
        if (is_numa_node(device)) {  // the kernel manages its memory, and pages stay "used" after their process ends
            health.used_bytes = listed_bytes;
        }
        if (events_ != nullptr && register_events_ != nullptr && next_event_ != nullptr) {
            const auto [xids, is_new] = xids_.try_emplace(device);
            health.xids = xids->second;
            if (is_new) {
                register_events_(device, kXidEvent, events_);
            }
        }
        return health;
    }

    [[nodiscard]] Gpu describe(Device device) const {
        Gpu gpu;
        gpu.uuid = text(uuid_, device);
        gpu.name = text(name_, device);
        PciInfo pci{};
        if (pci_ != nullptr && pci_(device, &pci) == kOk) {
            gpu.pci = pci_address(pci.domain, pci.bus, pci.device);
        }
        unsigned now = 0;
        unsigned after_reset = 0;
        gpu.mig = mig_mode_ != nullptr && mig_mode_(device, &now, &after_reset) == kOk && now == 1;
        unsigned most = 0;
        if (gpu.mig && most_instances_ != nullptr && instance_ != nullptr && most_instances_(device, &most) == kOk) {
            for (unsigned index = 0; index < most; ++index) {
                Device instance = nullptr;
                if (instance_(device, index, &instance) == kOk) {
                    gpu.instances.push_back(text(uuid_, instance));
                }
            }
        }
        return gpu;
    }

    Result<SharedLibrary> library_;
    int (*init_)() = nullptr;
    int (*shutdown_)() = nullptr;
    int (*driver_)(char*, unsigned) = nullptr;
    int (*count_)(unsigned*) = nullptr;
    int (*by_index_)(unsigned, Device*) = nullptr;
    int (*uuid_)(Device, char*, unsigned) = nullptr;
    int (*name_)(Device, char*, unsigned) = nullptr;
    int (*processes_)(Device, unsigned*, ProcessInfo*) = nullptr;
    int (*utilization_)(Device, Utilization*) = nullptr;
    int (*clock_reasons_)(Device, unsigned long long*) = nullptr;
    int (*clock_)(Device, int, unsigned*) = nullptr;
    int (*max_clock_)(Device, int, unsigned*) = nullptr;
    int (*pci_)(Device, PciInfo*) = nullptr;
    int (*mig_mode_)(Device, unsigned*, unsigned*) = nullptr;
    int (*most_instances_)(Device, unsigned*) = nullptr;
    int (*instance_)(Device, unsigned, Device*) = nullptr;
    int (*memory_)(Device, MemoryInfo*) = nullptr;
    int (*numa_node_)(Device, unsigned*) = nullptr;
    int (*ecc_errors_)(Device, int, int, unsigned long long*) = nullptr;
    int (*fields_)(Device, int, FieldValue*) = nullptr;
    int (*create_events_)(void**) = nullptr;
    int (*register_events_)(Device, unsigned long long, void*) = nullptr;
    int (*next_event_)(void*, EventData*, unsigned) = nullptr;
    int (*free_events_)(void*) = nullptr;
    bool started_ = false;
    void* events_ = nullptr;
    std::map<Device, std::map<int, int>> xids_;  // of the devices that are registered
};

}  // namespace

std::optional<GpuInventory> gpus_by_nvml() {
    return Nvml().gpus();
}

// A search that fails takes the loader 80 system calls, so it needs a driver, or a path that the user has set.
bool has_nvml() {
    const auto exists = [](const char* path) {
        return ::access(path, F_OK) == 0;
    };
    if (!exists("/dev/nvidiactl") && !exists("/proc/driver/nvidia") && !exists("/dev/dxg") &&
        std::getenv("LD_LIBRARY_PATH") == nullptr && std::getenv("LD_PRELOAD") == nullptr) {
        return false;
    }
    Result<SharedLibrary> library = SharedLibrary::open(kNvmlFile);
    if (library) {
        library->unload();
    }
    return library.has_value();
}

std::function<std::vector<GpuHealth>()> open_gpu_health() {
    return [nvml = std::make_shared<Nvml>()] {
        return nvml->health();
    };
}

std::string nvidia_driver() {
    return Nvml().driver();
}

}  // namespace ddl::os
