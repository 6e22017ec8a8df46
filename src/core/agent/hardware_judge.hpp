// Decides from readings whether the job's GPUs and ports are broken, and whether ended workers still hold GPU memory.
//
// Pure. Used by the agent's hardware helper (run/live/hardware_watch) and by `ddlaunch test`. Only what NVIDIA
// documents as a fault of the device counts: no error that a program can cause, and no counter from before the round.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/hardware.hpp"
#include "wire/death.hpp"

namespace ddl::core {

struct HardwareUse {
    std::optional<std::string> devices{};  // the workers' CUDA_VISIBLE_DEVICES
    int workers = 0;                       // they take the first devices, until they are seen elsewhere
    std::string adapters{};                // their NCCL_IB_HCA
};

class HardwareJudge {
public:
    HardwareJudge(HardwareUse use, HardwareReading first);

    void on_reading(HardwareReading reading);
    void begin_round();  // what the latest reading shows is old from now on
    void on_worker_started(int local_rank, int pid);
    void on_worker_ended(int local_rank);

    // These judge the latest reading.
    [[nodiscard]] wire::HardwareFault fault() const;
    [[nodiscard]] std::string late_memory() const;  // "70 GiB of GPU 0"; empty: there is none

private:
    struct Device {
        int index = 0;       // as nvidia-smi counts
        int place = 0;       // among the visible ones that worked at first
        GpuHealth before{};  // when the round began
        GpuHealth now{};
        std::int64_t others_bytes = 0;  // that no process is listed for, and that the workers did not hold
        bool has_had_worker = false;
    };
    struct Port {
        bool was_up = false;  // when the round began
        bool is_up = true;
    };

    [[nodiscard]] bool is_used(const Device& device) const;
    [[nodiscard]] std::optional<std::int64_t> unowned_bytes(const GpuHealth& gpu) const;

    HardwareUse use_;
    std::vector<Device> devices_;
    std::map<std::string, Port> ports_;  // those that have been seen up
    std::map<int, int> living_;          // pids by local rank
    std::set<int> ended_;                // pids, in this round
};

// Whether NCCL may use the port "mlx5_0:1", by the value of NCCL_IB_HCA.
[[nodiscard]] bool is_port_selected(std::string_view port, std::string_view adapters);

}  // namespace ddl::core
