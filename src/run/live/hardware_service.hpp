// The helper process `ddl-hardware` calls NVML and reads InfiniBand ports, so that a broken driver cannot block the
// agent.
//
// HardwareWatch keeps one helper running for the whole job, because NVML reports only those Xid errors (GPU faults)
// that occur while a process listens. If the launch plan needs the list of GPUs, list_gpus() runs a separate,
// short-lived helper before that.
#pragma once

#include <functional>

#include "core/agent/hardware_judge.hpp"
#include "os/fd.hpp"
#include "wire/word_codec.hpp"

namespace ddl::run {

inline constexpr const char* kHardwareProcessName = "ddl-hardware";

// A request to the helper to call a method of its core::HardwareJudge, with the arguments. Only kRead gets an answer.
struct HardwareRequest {
    enum class Kind : std::uint8_t { kRead, kMarkOld, kBeginRound, kStarted, kEnded } kind{};
    int local_rank = 0;
    int pid = 0;
    int nodes = 0;
};
DDL_FIELDS(HardwareRequest, kind, local_rank, pid, nodes)

struct GpuUse {
    int pid = 0;
    std::int64_t bytes = -1;  // The GPU memory that the process uses. Negative if unknown.
    int percent = -1;         // The utilization of the whole GPU, not only by this process. Negative if unknown.
};
DDL_FIELDS(GpuUse, pid, bytes, percent)

// What a GPU has done in the driver's last sampling period, which lasts up to a second. Negative numbers are unknown.
struct GpuActivity {
    int local_rank = -1;    // The local rank of a worker that uses the GPU. Negative if the driver lists no worker.
    int busy_percent = -1;  // The share of time in which any kernel ran, even a kernel that only waits for other ranks.
    int memory_percent = -1;  // The share of time in which the GPU's memory was read or written.
};
DDL_FIELDS(GpuActivity, local_rank, busy_percent, memory_percent)

struct HardwareAnswer {
    core::HardwareFinding finding{};
    std::string late_memory{};
    std::vector<GpuUse> uses{};
    std::vector<GpuActivity> activities{};  // A worker's first entry is for the GPU on which it has the most memory.
    std::vector<core::GpuLoad> loads{};
};
DDL_FIELDS(HardwareAnswer, finding, late_memory, uses, activities, loads)

void serve_hardware(const os::Fd& socket, const core::HardwareUse& use);

// Lists this node's GPUs through a helper process, and blocks for at most 30 s. After a timeout, the GPUs are only
// counted by their files in /dev. `say` gets one message when the driver is slow, and another at the timeout.
[[nodiscard]] GpuInventory list_gpus(const std::function<void(const std::string&)>& say);

}  // namespace ddl::run
