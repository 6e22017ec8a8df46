// The GPUs of this machine as NVIDIA's management library tells them, loaded by its name when somebody asks.
//
// Called by os/gpus and by `ddl-hardware`, since any call but has_nvml() may block. It counts and names devices
// without a CUDA context, so that nothing of a GPU is taken and workers start untouched. The library is let go again.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/hardware.hpp"

namespace ddl::os {

// By PCI address; nullopt where there is no libnvidia-ml.so.1 or no driver behind it.
[[nodiscard]] std::optional<GpuInventory> gpus_by_nvml();

[[nodiscard]] bool has_nvml();  // the library; the driver is not asked

// Returns a function that reads the GPUs' state. NVML stays open, and collects Xids, as long as that function lives.
[[nodiscard]] std::function<std::vector<GpuHealth>()> open_gpu_health();

[[nodiscard]] std::string nvidia_driver();  // "550.54.15"; "" without NVML

}  // namespace ddl::os
