// Reads the counters that show whether this node's workers are working (steps, CPU time, I/O, GPU activity), and passes
// them to a core::NodeWork.
//
// WorkWatch owns one meter for the round, and a second meter while a status request samples the job. A reading takes at
// most a few milliseconds and does not disturb the workers.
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

// What the meters of all rounds know about the job. Some drivers always report 0 % for a GPU or for its memory, so each
// of these figures is evidence of rest only after it has shown work.
struct MeteredJob {
    std::uint16_t store_port = 0;
    bool is_on_one_node = false;
    bool has_gpu_been_busy = false;
    bool has_gpu_used_memory = false;
};

class WorkMeter {
public:
    // How much read() reads. kUntilWork stops as soon as one kind of counter shows work, and kAll reads all counters of
    // every rank.
    enum class Extent : std::uint8_t { kUntilWork, kAll };

    WorkMeter(WorkSources sources, MeteredJob& job, Instant now);

    // Takes a reading. Returns whether some rank has worked since the last reading, counting only evidence that does
    // not have to be confirmed by a native stack trace.
    bool read(const std::vector<TraceTarget>& workers, Extent extent);

    [[nodiscard]] core::NodeWork& work() {
        return work_;
    }
    [[nodiscard]] const core::NodeWork& work() const {
        return work_;
    }
    // gpu_state() returns the state of the rank's GPU, and pids() the rank's processes. Both rely on the last reading
    // of the rank's counters.
    [[nodiscard]] core::GpuState gpu_state(int local_rank) const;
    [[nodiscard]] std::set<int> pids(int local_rank) const;

private:
    using Connections = std::map<std::string, os::TcpTraffic>;

    struct Process {
        std::int64_t cpu_ticks = -1;
        std::map<pid_t, os::ThreadCounters> threads{};
        std::shared_ptr<stacks::PythonProcess> python{};
        // When to attach to the Python interpreter again, since the process may have exec'd another program.
        Instant open_python_at{};
    };
    struct Rank {
        std::map<pid_t, Process> processes;
        bool has_gpu_open = false;
        // The local and remote port of each of the rank's connections, when these were last read.
        std::set<std::pair<std::uint16_t, std::uint16_t>> ports;
    };

    [[nodiscard]] std::map<int, std::uint64_t> count_steps() const;
    [[nodiscard]] bool read_progress(const std::vector<TraceTarget>& workers, Instant now);
    [[nodiscard]] core::RankCounters read_counters(const TraceTarget& worker, bool with_transfers);
    [[nodiscard]] std::string output_mark(const TraceTarget& worker, std::int64_t write_calls) const;
    void check_peers(Rank& rank, std::map<std::string, core::ConnectionCounter>& own) const;
    [[nodiscard]] bool read_descriptors(pid_t pid, bool with_connections, core::RankCounters& counters);
    static bool read_threads(pid_t pid, Process& process, bool with_file_waits);
    static void read_python_stack(const os::ProcessFacts& facts, Process& process, core::RankCounters& counters);

    WorkSources sources_;
    MeteredJob& job_;
    core::NodeWork work_;
    std::map<int, std::uint64_t> steps_;      // The step counts at the last reading, by local rank.
    std::map<int, Rank> ranks_;               // The key is the local rank.
    std::optional<Connections> connections_;  // The machine's TCP connections, cached for the duration of one reading.
};

}  // namespace ddl::run
