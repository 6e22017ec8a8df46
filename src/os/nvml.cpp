#include "os/nvml.hpp"

#include <algorithm>
#include <array>
#include <string>

#include "os/gpus.hpp"
#include "os/module.hpp"

namespace ddl::os {
namespace {

// The few types and numbers of nvml.h that are needed here; its interface is stable, old names stay.
using Device = void*;
constexpr int kOk = 0;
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

class Nvml {
public:
    Nvml() : library_(SharedLibrary::open("libnvidia-ml.so.1")) {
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
        library_->find("nvmlDeviceGetPciInfo_v3", pci_);
        library_->find("nvmlDeviceGetMigMode", mig_mode_);
        library_->find("nvmlDeviceGetMaxMigDeviceCount", most_instances_);
        library_->find("nvmlDeviceGetMigDeviceHandleByIndex", instance_);
        started_ = init_ != nullptr && shutdown_ != nullptr && count_ != nullptr && by_index_ != nullptr &&
                   uuid_ != nullptr && init_() == kOk;
    }
    Nvml(const Nvml&) = delete;
    Nvml& operator=(const Nvml&) = delete;
    ~Nvml() {
        if (started_) {
            shutdown_();
        }
        if (library_) {
            library_->unload();
        }
    }

    [[nodiscard]] bool started() const {
        return started_;
    }

    [[nodiscard]] std::optional<std::vector<Gpu>> gpus() const {
        unsigned count = 0;
        if (!started_ || count_(&count) != kOk) {
            return std::nullopt;
        }
        std::vector<Gpu> gpus;
        for (unsigned index = 0; index < count; ++index) {
            Device device = nullptr;
            if (by_index_(index, &device) == kOk) {  // one that we may not use (or that is broken) is nobody's
                gpus.push_back(describe(device));
            }
        }
        return gpus;
    }

    [[nodiscard]] std::vector<GpuProcess> processes() const {
        constexpr unsigned kMost = 1024;
        std::vector<GpuProcess> found;
        unsigned gpus = 0;
        const bool known = started_ && processes_ != nullptr && count_(&gpus) == kOk;
        for (unsigned index = 0; known && index < gpus; ++index) {
            Device device = nullptr;
            std::array<ProcessInfo, kMost> infos{};
            unsigned count = kMost;
            const bool told = by_index_(index, &device) == kOk && processes_(device, &count, infos.data()) == kOk;
            Utilization use{};
            const bool has_use = told && utilization_ != nullptr && utilization_(device, &use) == kOk;
            for (unsigned i = 0; told && i < std::min(count, kMost); ++i) {
                found.push_back({text(uuid_, device), infos[i].pid, static_cast<std::int64_t>(infos[i].bytes),
                                 has_use ? static_cast<int>(use.gpu) : -1});
            }
        }
        return found;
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
    int (*pci_)(Device, PciInfo*) = nullptr;
    int (*mig_mode_)(Device, unsigned*, unsigned*) = nullptr;
    int (*most_instances_)(Device, unsigned*) = nullptr;
    int (*instance_)(Device, unsigned, Device*) = nullptr;
    bool started_ = false;
};

}  // namespace

std::optional<std::vector<Gpu>> gpus_by_nvml() {
    return Nvml().gpus();
}

std::vector<GpuProcess> nvidia_processes() {
    return Nvml().processes();
}

void watch_nvidia_processes(const std::function<bool(const std::vector<GpuProcess>&)>& take) {
    const Nvml nvml;
    while (nvml.started() && take(nvml.processes())) {
    }
}

std::string nvidia_driver() {
    return Nvml().driver();
}

}  // namespace ddl::os
