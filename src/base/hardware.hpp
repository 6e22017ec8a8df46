// The state of a node's GPUs and InfiniBand ports at one moment.
//
// These are plain values. os/nvml and os/infiniband read them from the hardware, tests construct them directly, and
// core/agent/hardware_judge decides whether they show a fault.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/machine.hpp"

namespace ddl {

struct GpuHealth {
    Gpu gpu{};  // Identifies the GPU. It may be empty if the GPU is lost.
    bool is_lost = false;
    unsigned recovery_action = 0;  // The recovery that the driver advises, as an nvmlDeviceGpuRecoveryAction_t.
    std::optional<std::uint64_t> ecc_errors{};  // The number of uncorrectable ECC errors since the driver was loaded.
    std::map<int, int> xids{};                  // How often each Xid error code has occurred since the first reading.
    std::int64_t total_bytes = 0;               // The size of the GPU's memory, or 0 if it is unknown.
    std::int64_t used_bytes = 0;
    // The GPU memory that each process uses, by pid. A negative amount means that it is unknown.
    std::map<int, std::int64_t> process_bytes{};
    // The percentage of the time in which a kernel was running on the GPU, or a negative number if it is unknown.
    int busy_percent = -1;
    // The percentage of the time in which the GPU's memory was read or written, or a negative number if it is unknown.
    int memory_percent = -1;
    // The reasons for which the GPU's clocks are held down, as a mask of NVML's nvmlClocksEventReason values.
    std::uint64_t clock_reasons = 0;
    // The clock of the GPU's cores in percent of their highest clock, or a negative number if it is unknown.
    int clock_percent = -1;
};

struct PortHealth {
    std::string name;  // The adapter and the port number, such as "mlx5_0:1".
    bool is_up = false;
    bool has_gone_down = false;  // Whether the link has gone down since the port's counters were last cleared.
    bool is_open = false;        // Whether a worker has the device file of the port's adapter open.
};

struct HardwareReading {
    std::vector<GpuHealth> gpus{};  // Ordered by PCI address. It is empty if the driver has reported nothing.
    std::vector<PortHealth> ports{};
    std::map<int, int> children{};  // Maps the pid of each descendant of a worker to that worker's local rank.
};

}  // namespace ddl
