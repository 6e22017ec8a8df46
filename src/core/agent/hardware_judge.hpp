// Decides from readings whether the job's GPUs and ports are broken, and whether ended workers still hold GPU memory.
//
// Pure. Used by run/live/hardware_service, run/live/hardware_watch and by `ddlaunch test`. Only what NVIDIA
// documents as a fault of the device counts: no error that a program can cause, and no counter from before the round.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/hardware.hpp"
#include "wire/death.hpp"
#include "wire/fields.hpp"

namespace ddl::core {

struct HardwareUse {
    std::optional<std::string> devices{};  // the workers' CUDA_VISIBLE_DEVICES
    int workers = 0;                       // local rank N counts as using device N until NVML shows its GPU
    std::string adapters{};                // their NCCL_IB_HCA
    std::string ib_disable{};              // their NCCL_IB_DISABLE
    std::string network{};                 // their NCCL_NET
};

// What one reading shows. The first three members are those of wire::HardwareFault.
struct HardwareFinding {
    std::string text{};
    bool is_new = false;
    int local_rank = -1;
    bool may_pass = true;  // all signs can end by themselves: a GPU out of reach or draining, a port that is down
};
DDL_FIELDS(HardwareFinding, text, is_new, local_rank, may_pass)

class HardwareJudge {
public:
    explicit HardwareJudge(HardwareUse use) : use_(std::move(use)) {
    }

    void on_reading(const HardwareReading& reading);
    // The faults of the latest reading no longer count as new. Those of the first reading never do.
    void mark_faults_old();
    void begin_round(int nodes);
    void on_worker_started(int local_rank, int pid);
    void on_worker_ended(int local_rank);
    [[nodiscard]] const std::map<int, int>& workers() const {
        return living_;
    }

    // These judge the latest reading.
    [[nodiscard]] HardwareFinding finding() const;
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
        bool was_up = true;  // when the round began
        bool is_up = true;
    };

    void add_devices(const std::vector<GpuHealth>& gpus);
    void update(Device& device, const HardwareReading& reading);
    [[nodiscard]] bool is_used(const Device& device) const;
    [[nodiscard]] std::optional<std::int64_t> unowned_bytes(const GpuHealth& gpu) const;

    HardwareUse use_;
    std::vector<Device> devices_;
    std::map<std::string, Port> ports_;  // those that have been seen up, and in use
    std::map<int, int> living_;          // pids by local rank
    std::set<int> ended_;                // pids, in this round
    std::set<int> located_;              // local ranks that NVML has shown on some GPU
    int nodes_ = 1;                      // of this round
};

// Turns findings into a fault once every reading has shown one for long enough: half a second, or `limit` if it may
// pass. One healthy reading ends both the doubt and the fault.
class LastingFault {
public:
    explicit LastingFault(Duration limit) : limit_(limit) {
    }

    void on_finding(const HardwareFinding& finding, Instant now);
    void begin_round() {  // the next reading must show the fault again
        fault_ = {};
    }
    [[nodiscard]] bool is_in_doubt() const {  // then the caller should read again soon
        return seen_since_ && fault_.text.empty();
    }
    [[nodiscard]] const wire::HardwareFault& fault() const {
        return fault_;
    }

private:
    Duration limit_;
    std::optional<Instant> seen_since_;
    wire::HardwareFault fault_;
};

// Whether NCCL may use the port "mlx5_0:1", by the value of NCCL_IB_HCA.
[[nodiscard]] bool is_port_selected(std::string_view port, std::string_view adapters);

}  // namespace ddl::core
