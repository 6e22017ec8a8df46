// Reads the signs of work of this node's workers, and passes them to a core::NodeWork.
//
// WorkWatch owns one meter for the round, and a second one while somebody samples the job. A reading takes at most a
// few milliseconds, and no worker notices it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "core/hangs/node_work.hpp"
#include "os/process_counters.hpp"
#include "run/hangs/worker_tree.hpp"
#include "run/live/hardware_watch.hpp"
#include "run/output/log_pump.hpp"
#include "run/workers/tracer.hpp"
#include "stacks/python_stack.hpp"

namespace ddl::run {

struct WorkSources {
    const WorkerChannel& channel;
    const LogPump& pump;
    HardwareWatch& hardware;
};

class WorkMeter {
public:
    // kUntilWork stops at the first kind of sign that shows work, and kAll reads every rank's counters.
    enum class Extent : std::uint8_t { kUntilWork, kAll };

    WorkMeter(WorkSources sources, Instant now);

    // Returns whether some rank has worked since the last reading, by a sign that needs no native stack.
    bool read(const std::vector<TraceTarget>& workers, Extent extent);

    [[nodiscard]] core::NodeWork& work() {
        return work_;
    }
    [[nodiscard]] const core::NodeWork& work() const {
        return work_;
    }
    // The next two tell what the last reading of that rank's counters has found.
    [[nodiscard]] core::GpuState gpu_state(int local_rank) const;
    [[nodiscard]] std::set<int> pids(int local_rank) const;

private:
    using Connections = std::map<std::string, os::TcpTraffic>;

    struct Process {
        std::int64_t cpu_ticks = -1;
        std::shared_ptr<stacks::PythonProcess> python{};
        Instant open_python_at{};  // again, because the process may have started another program
    };
    struct Rank {
        std::map<pid_t, Process> processes;
        bool has_gpu_open = false;
    };

    [[nodiscard]] std::map<int, std::uint64_t> count_steps() const;
    [[nodiscard]] bool read_progress(const std::vector<TraceTarget>& workers, Instant now);
    [[nodiscard]] core::RankCounters read_counters(const TraceTarget& worker, bool with_connections);
    [[nodiscard]] bool read_descriptors(pid_t pid, bool with_connections, core::RankCounters& counters);
    static void read_threads(const os::ProcessFacts& facts, Process& process, core::RankCounters& counters);

    WorkSources sources_;
    core::NodeWork work_;
    std::map<int, std::uint64_t> steps_;      // by local rank
    std::map<int, Rank> ranks_;               // likewise
    std::optional<Connections> connections_;  // of the machine, during one reading
};

}  // namespace ddl::run
