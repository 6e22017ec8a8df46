// Decides from hardware readings whether the job's GPUs or InfiniBand ports are broken, and whether workers that have
// exited still hold GPU memory.
//
// run/live/hardware_service, run/live/hardware_watch and `ddlaunch test` use this file, which does no I/O. Only what
// NVIDIA documents as a fault of the device counts. Errors that a program can cause do not count, and neither do errors
// that were counted before the round began.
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
    // The workers' CUDA_VISIBLE_DEVICES, if it is set.
    std::optional<std::string> devices{};
    // The number of workers. Local rank N is assumed to use visible device N until NVML shows which GPU it uses.
    int workers = 0;
    std::string adapters{};    // The workers' NCCL_IB_HCA.
    std::string ib_disable{};  // The workers' NCCL_IB_DISABLE.
    std::string network{};     // The workers' NCCL_NET.
    // If this is above 1, each worker has that many consecutive devices, and all of them count as used.
    int gpus_per_worker = 1;
};

// The fault that one hardware reading shows. `text` describes it, and is empty if there is none. `is_new` says that it
// appeared during the round, and `local_rank` is the rank whose GPU it affects, or -1.
struct HardwareFinding {
    std::string text{};
    bool is_new = false;
    int local_rank = -1;
    // Whether all symptoms may go away by themselves: an unreachable or draining GPU, or a port that is down.
    bool may_pass = true;
};
DDL_FIELDS(HardwareFinding, text, is_new, local_rank, may_pass)

// How hard a GPU of the workers works. The last three members are those of GpuHealth.
struct GpuLoad {
    int index = 0;  // The GPU's index as nvidia-smi shows it.
    std::vector<int> local_ranks{};
    int busy_percent = -1;
    std::uint64_t clock_reasons = 0;
    int clock_percent = -1;
};
DDL_FIELDS(GpuLoad, index, local_ranks, busy_percent, clock_reasons, clock_percent)

class HardwareJudge {
public:
    explicit HardwareJudge(HardwareUse use) : use_(std::move(use)) {
    }

    void on_reading(const HardwareReading& reading);
    // Makes the faults in the latest reading count as old from now on. Faults in the very first reading are always old.
    void mark_faults_old();
    void begin_round(int nodes);
    void on_worker_started(int local_rank, int pid);
    void on_worker_ended(int local_rank);
    [[nodiscard]] const std::map<int, int>& workers() const {
        return living_;
    }

    // Returns the fault that the latest reading shows. Its text is empty if the hardware is healthy.
    [[nodiscard]] HardwareFinding finding() const;
    // Describes GPU memory that exited workers have not released yet, such as "70 GiB of GPU 0". Returns "" if the
    // latest reading shows none.
    [[nodiscard]] std::string late_memory() const;
    [[nodiscard]] std::vector<GpuLoad> loads() const;

private:
    struct Device {
        // The GPU's index as nvidia-smi shows it.
        int index = 0;
        // The GPU's position among the visible GPUs that worked in the first reading.
        int place = 0;
        // The GPU's state when the round began.
        GpuHealth before{};
        GpuHealth now{};
        // The used memory that belongs neither to a listed process nor to this job's workers.
        std::int64_t others_bytes = 0;
        bool has_had_worker = false;
        // The local ranks that work on the GPU, without those that only have a small context there.
        std::vector<int> local_ranks{};
    };
    struct Port {
        bool was_up = true;  // Whether the port was up when the round began.
        bool is_up = true;
    };

    void add_devices(const std::vector<GpuHealth>& gpus);
    void update(Device& device, const HardwareReading& reading);
    // Returns the local rank to which the device falls by its position, or -1.
    [[nodiscard]] int owner_of(const Device& device) const;
    [[nodiscard]] bool is_used(const Device& device) const;
    [[nodiscard]] std::optional<std::int64_t> unowned_bytes(const GpuHealth& gpu) const;

    HardwareUse use_;
    std::vector<Device> devices_;
    // The InfiniBand ports that have been seen both up and in use, by name.
    std::map<std::string, Port> ports_;
    // The pids of the running workers, by local rank.
    std::map<int, int> living_;
    // The pids of the workers that have exited in this round.
    std::set<int> ended_;
    // The local ranks that NVML has listed on some GPU.
    std::set<int> located_;
    // The number of nodes in this round.
    int nodes_ = 1;
};

// Reports a hardware fault only once all readings have shown a fault for long enough. That is half a second, or `limit`
// for a fault that may go away by itself. One healthy reading clears the fault and restarts the wait.
class LastingFault {
public:
    explicit LastingFault(Duration limit) : limit_(limit) {
    }

    void on_finding(const HardwareFinding& finding, Instant now);
    // Clears the fault, so that it is reported in the new round only if the next reading shows it again.
    void begin_round() {
        fault_ = {};
    }
    // Whether a fault has been seen but has not lasted long enough yet. The caller should then read again soon.
    [[nodiscard]] bool is_in_doubt() const {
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

// Whether NCCL may use `port`, such as "mlx5_0:1", if NCCL_IB_HCA has the value `adapters`.
[[nodiscard]] bool is_port_selected(std::string_view port, std::string_view adapters);

}  // namespace ddl::core
