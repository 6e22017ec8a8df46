// The state of a node's GPUs and InfiniBand ports at one moment.
//
// Plain values. Read by os/nvml and os/infiniband, made up by tests, judged by core/agent/hardware_judge.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/machine.hpp"

namespace ddl {

struct GpuHealth {
    Gpu gpu{};  // of one that is lost, nothing may be known
    bool is_lost = false;
    unsigned recovery_action = 0;               // an nvmlDeviceGpuRecoveryAction_t
    std::optional<std::uint64_t> ecc_errors{};  // uncorrectable ones, since the driver was loaded
    std::map<int, int> xids{};                  // how often each has come since the first reading
    std::int64_t total_bytes = 0;               // 0: unknown
    std::int64_t used_bytes = 0;
    std::map<int, std::int64_t> process_bytes{};  // by pid; negative: unknown
    int busy_percent = -1;                        // of the time in which any kernel ran; negative: unknown
    int memory_percent = -1;                      // of the time in which its memory was read or written; likewise
};

struct PortHealth {
    std::string name;  // "mlx5_0:1"
    bool is_up = false;
    bool has_gone_down = false;  // at any time since its counters were cleared
    bool is_open = false;        // a worker has its adapter's device file open
};

struct HardwareReading {
    std::vector<GpuHealth> gpus{};  // by PCI address; empty: the driver has not told
    std::vector<PortHealth> ports{};
    std::map<int, int> children{};  // the local rank of each descendant of a worker, by pid
};

}  // namespace ddl
