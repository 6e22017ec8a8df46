// The GPUs of this machine as NVIDIA's management library tells them, loaded by its name when somebody asks.
//
// Called by os/gpus and by helper processes, since any call but has_nvml() may block. It counts and names devices
// without a CUDA context, so that nothing of a GPU is taken and workers start untouched. The library is let go again.
#pragma once

#include <cstdint>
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

struct GpuProcess {
    std::string gpu;  // its UUID
    unsigned pid = 0;
    std::int64_t bytes = 0;  // negative: unknown
    int gpu_percent = -1;    // of the time in which the GPU ran a kernel of any process; negative: unknown
};
[[nodiscard]] std::vector<GpuProcess> nvidia_processes();  // that compute; a desktop is not among them
// Reads them again and again, until `take` returns false. Returns at once without NVML.
void watch_nvidia_processes(const std::function<bool(const std::vector<GpuProcess>&)>& take);

}  // namespace ddl::os
