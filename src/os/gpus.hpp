// The GPUs of this machine: NVIDIA's by NVML, else by what the driver shows in /proc and /dev; else AMD's
// (os/amd_gpus).
//
// Called by run for plan, and only where a launch depends on it: the driver can take its time. It opens no device, and
// never creates a CUDA context.
#pragma once

#include <string>
#include <string_view>

#include "base/machine.hpp"

namespace ddl::os {

[[nodiscard]] GpuInventory gpu_inventory();  // blocks while the driver does

// Returns `inventory` if it has GPUs. Otherwise looks for AMD's, and then for devices that cannot be counted.
[[nodiscard]] GpuInventory gpus_of_other_makes(GpuInventory inventory);

// How many there are, without names or addresses: as many files as there are. For every launch, so it takes
// microseconds.
[[nodiscard]] GpuInventory gpus_at_a_glance(const std::string& root = "");

// "Intel GPUs": devices of a make that cannot be counted here; empty where none is known.
[[nodiscard]] std::string uncounted_devices(const std::string& root = "");

// The same without NVML, below another root than "".
[[nodiscard]] GpuInventory gpus_of_driver(const std::string& root);

[[nodiscard]] std::string pci_address(unsigned domain, unsigned bus, unsigned device);  // "0000:65:00.0", as in sysfs

// /proc/driver/nvidia/gpus/<address>/information: UUID, model and the number of the file in /dev.
struct DriverEntry {
    Gpu gpu;
    int minor = -1;
};
[[nodiscard]] DriverEntry parse_driver_entry(std::string_view address, std::string_view text);

}  // namespace ddl::os
