#include "os/gpus.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <filesystem>
#include <utility>
#include <vector>

#include "base/text.hpp"
#include "os/amd_gpus.hpp"
#include "os/nvml.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

bool is_gpu_file(std::string_view name) {
    constexpr std::string_view kStem = "nvidia";
    return name.size() > kStem.size() && name.substr(0, kStem.size()) == kStem &&
           name.find_first_not_of("0123456789", kStem.size()) == std::string_view::npos;
}

std::vector<std::string> names_in(const std::string& folder) {
    std::vector<std::string> names;
    std::error_code ignored;
    for (const auto& entry : std::filesystem::directory_iterator(folder, ignored)) {
        names.push_back(entry.path().filename().string());
    }
    std::sort(names.begin(), names.end());
    return names;
}

// Those that this container may open: /proc shows all of the machine's.
std::vector<Gpu> gpus_in_proc(const std::string& root) {
    const std::string folder = root + "/proc/driver/nvidia/gpus";
    std::vector<Gpu> gpus;
    for (const std::string& address : names_in(folder)) {
        const auto text = read_whole(folder + "/" + address + "/information");
        DriverEntry entry = parse_driver_entry(address, text.value_or(""));
        const std::string file = root + "/dev/nvidia" + std::to_string(entry.minor);
        if (entry.minor >= 0 && ::access(file.c_str(), F_OK) == 0) {
            gpus.push_back(std::move(entry.gpu));
        }
    }
    return gpus;
}

bool has_vendor(const std::string& device, std::string_view number) {
    return trim(read_whole(device + "/vendor").value_or("")) == number;
}

// Not the one inside the processor, which sits on the first bus and trains nothing.
bool is_intel_card(const std::string& device) {
    std::error_code ignored;
    const std::string address = std::filesystem::canonical(device, ignored).filename().string();
    return has_vendor(device, "0x8086") && !address.starts_with("0000:00:");
}

}  // namespace

GpuInventory gpus_of_other_makes(GpuInventory inventory) {
    if (!inventory.gpus.empty()) {
        return inventory;
    }
    GpuInventory amd = gpus_of_kfd("");
    if (!amd.gpus.empty()) {
        return amd;
    }
    inventory.uncounted = uncounted_devices();
    return inventory;
}

GpuInventory gpu_inventory() {
    std::optional<GpuInventory> inventory = gpus_by_nvml();
    return gpus_of_other_makes(inventory ? *std::move(inventory) : gpus_of_driver(""));
}

GpuInventory gpus_at_a_glance(const std::string& root) {
    constexpr int kMost = 64;
    if (::access((root + "/dev/nvidiactl").c_str(), F_OK) != 0) {
        return gpus_of_kfd(root);
    }
    GpuInventory inventory{true};
    for (int number = 0; number < kMost; ++number) {
        if (::access((root + "/dev/nvidia" + std::to_string(number)).c_str(), F_OK) == 0) {
            inventory.gpus.emplace_back();
        }
    }
    return inventory;
}

std::string uncounted_devices(const std::string& root) {
    constexpr std::array<std::pair<const char*, const char*>, 5> kFiles = {{{"/dev/davinci0", "Ascend NPUs"},
                                                                            {"/dev/cambricon_dev0", "Cambricon MLUs"},
                                                                            {"/dev/mtgpu.0", "Moore Threads GPUs"},
                                                                            {"/dev/neuron0", "Neuron devices"},
                                                                            {"/dev/hl0", "Gaudi accelerators"}}};
    for (const auto& [file, name] : kFiles) {
        if (::access((root + file).c_str(), F_OK) == 0) {
            return name;
        }
    }
    if (has_vendor(root + "/sys/class/accel/accel0/device", "0x1da3")) {  // others there are parts of processors
        return "Gaudi accelerators";
    }
    const std::string folder = root + "/sys/class/drm";
    for (const std::string& name : names_in(folder)) {
        if (name.starts_with("renderD") && is_intel_card(folder + "/" + name + "/device")) {
            return "Intel GPUs";
        }
    }
    return "";
}

GpuInventory gpus_of_driver(const std::string& root) {
    if (::access((root + "/dev/nvidiactl").c_str(), F_OK) != 0) {  // reading all of /dev takes its time
        return {};
    }
    GpuInventory inventory{true, gpus_in_proc(root)};
    const std::vector<std::string> files = names_in(root + "/dev");
    const auto count = std::count_if(files.begin(), files.end(), is_gpu_file);
    if (std::ssize(inventory.gpus) != count) {  // a sandbox that hides a part: then the files alone are the truth
        inventory.gpus.assign(static_cast<std::size_t>(count), Gpu{});
    }
    return inventory;
}

std::string pci_address(unsigned domain, unsigned bus, unsigned device) {
    std::array<char, 32> text{};
    std::snprintf(text.data(), text.size(), "%04x:%02x:%02x.0", domain, bus, device);
    return text.data();
}

DriverEntry parse_driver_entry(std::string_view address, std::string_view text) {
    DriverEntry entry;
    entry.gpu.pci = address;
    for (const std::string_view line : split(text, '\n')) {
        const std::size_t colon = line.find(':');
        const std::string_view key = trim(line.substr(0, colon));
        const std::string_view value = colon == std::string_view::npos ? "" : trim(line.substr(colon + 1));
        if (key == "GPU UUID" && value.find('?') == std::string_view::npos) {  // "GPU-????": not read yet
            entry.gpu.uuid = value;
        } else if (key == "Model") {
            entry.gpu.name = value;
        } else if (key == "Device Minor") {
            const auto minor = parse_integer(value);
            entry.minor = minor && *minor >= 0 && *minor < 65'536 ? static_cast<int>(*minor) : -1;
        }
    }
    return entry;
}

}  // namespace ddl::os
