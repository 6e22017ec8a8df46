// `ddl-hardware` calls NVML and reads InfiniBand ports for the agent, which a broken driver would otherwise block.
//
// HardwareWatch keeps one for the whole job: NVML reports only the Xids that come while somebody listens. A launch
// whose plan needs the list of GPUs runs one before that, which ends with its answer.
#pragma once

#include <functional>

#include "core/agent/hardware_judge.hpp"
#include "os/fd.hpp"
#include "wire/word_codec.hpp"

namespace ddl::run {

inline constexpr const char* kHardwareProcessName = "ddl-hardware";

// A call of core::HardwareJudge, with its arguments. Only kRead is answered.
struct HardwareRequest {
    enum class Kind : std::uint8_t { kRead, kMarkOld, kBeginRound, kStarted, kEnded } kind{};
    int local_rank = 0;
    int pid = 0;
    int nodes = 0;
};
DDL_FIELDS(HardwareRequest, kind, local_rank, pid, nodes)

struct GpuUse {
    int pid = 0;
    std::int64_t bytes = -1;  // negative: unknown
    int percent = -1;         // of the whole GPU; negative: unknown
};
DDL_FIELDS(GpuUse, pid, bytes, percent)

// What a GPU has done in the driver's last sampling period, which lasts up to a second. Negative numbers are unknown.
struct GpuActivity {
    int local_rank = -1;      // of a worker that uses the GPU; negative if the driver lists none
    int busy_percent = -1;    // of the time in which any kernel ran, even one that only waits for other ranks
    int memory_percent = -1;  // of the time in which its memory was read or written
};
DDL_FIELDS(GpuActivity, local_rank, busy_percent, memory_percent)

struct HardwareAnswer {
    core::HardwareFinding finding{};
    std::string late_memory{};
    std::vector<GpuUse> uses{};
    std::vector<GpuActivity> activities{};  // A worker's first entry is for the GPU on which it has the most memory.
};
DDL_FIELDS(HardwareAnswer, finding, late_memory, uses, activities)

void serve_hardware(const os::Fd& socket, const core::HardwareUse& use);

// Blocks for at most 30 s; after that the GPUs are only counted, by their files in /dev. `say` gets a line when the
// driver is slow, and one when it is given up.
[[nodiscard]] GpuInventory list_gpus(const std::function<void(const std::string&)>& say);

}  // namespace ddl::run
