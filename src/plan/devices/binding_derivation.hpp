// The part of the plan that says which GPUs workers see and which cpus they run on.
//
// Called by make_plan(): devices first, since their number can be that of the workers, then binding. The machine is
// asked through HostFacts, and only where a flag makes the answer matter.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/machine.hpp"
#include "plan/devices/amd_devices.hpp"
#include "plan/devices/devices.hpp"
#include "plan/flags/asked.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

struct Devices {
    bool asked = false;  // the plan depends on them; else nothing else is known here
    GpuInventory inventory;
    std::vector<VisibleDevice> visible;  // of --devices, else of CUDA_VISIBLE_DEVICES and AMD's, else all
};

// A variable as the workers will find it; nullopt: not set.
[[nodiscard]] std::optional<std::string> value_for_workers(const HostFacts& host, const LaunchPlan& plan,
                                                           const char* name);
[[nodiscard]] DeviceVariables device_variables(const HostFacts& host, const LaunchPlan& plan);

// Needs --virtual-local-rank and another launcher's variables in `plan`; fills in plan.gpus_per_worker,
// plan.devices and CUDA_VISIBLE_DEVICES.
[[nodiscard]] Devices derive_devices(Asked& asked, const HostFacts& host, LaunchPlan& plan);

// Returns the number of workers that the visible GPUs are enough for.
[[nodiscard]] int workers_for(const Devices& devices, const LaunchPlan& plan);

// Needs plan.workers. --bind and --numa-binding: plan.placements, without threads, and CUDA_DEVICE_ORDER.
void derive_binding(Asked& asked, const HostFacts& host, const Devices& devices, LaunchPlan& plan);

// --omp, which needs both.
void derive_threads(Asked& asked, const HostFacts& host, LaunchPlan& plan);

}  // namespace ddl::plan
