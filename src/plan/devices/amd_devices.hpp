// Which GPUs the workers of this node see, whatever their make: the variables of ROCm beside CUDA's.
//
// Pure. Called by derive_devices() and wherever workers are compared with GPUs. On AMD's, ROCR_VISIBLE_DEVICES is read
// first, by the lowest layer. HIP_VISIBLE_DEVICES, or CUDA_VISIBLE_DEVICES where that is not set, then names places
// among what is left, from 0. So the same numbers in both can leave none.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/machine.hpp"
#include "plan/devices/devices.hpp"

namespace ddl::plan {

struct DeviceVariables {  // nullopt: not set
    std::optional<std::string> cuda;
    std::optional<std::string> hip;
    std::optional<std::string> rocr;
};

// Whether AMD's variables count: by the make of the GPUs; where these are not known, by what is set. Slurm may set all
// of them on any machine, so CUDA's says more than ROCR_VISIBLE_DEVICES does.
[[nodiscard]] bool reads_as_amd(const DeviceVariables& variables, const GpuInventory& inventory);

// As visible_devices() with CUDA's variable alone; `text` is then what HIP_VISIBLE_DEVICES would call the device.
[[nodiscard]] std::vector<VisibleDevice> visible_devices(const DeviceVariables& variables,
                                                         const GpuInventory& inventory);

// "CUDA_VISIBLE_DEVICES=1,2": who narrows the set, for messages; empty where nobody does.
[[nodiscard]] std::string who_narrows(const DeviceVariables& variables, const GpuInventory& inventory);

// Why ROCm's variables together leave no GPU although each names some, as where Slurm has set both alike; else empty.
[[nodiscard]] std::string why_none_is_left(const DeviceVariables& variables, const GpuInventory& inventory);

}  // namespace ddl::plan
