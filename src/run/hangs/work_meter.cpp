#include "run/hangs/work_meter.hpp"

#include <unistd.h>

#include <utility>

#include "base/text.hpp"
#include "os/bounded_read.hpp"
#include "os/clock.hpp"
#include "wire/progress.hpp"

namespace ddl::run {
namespace {

// Removes from `own` the connections that have both ends inside one worker's process tree, since their traffic is not
// work. For example, an experiment tracker may run as a child and receive a copy of all that the worker prints.
void drop_inner_connections(std::map<std::string, core::ConnectionCounter>& own,
                            const std::map<std::string, os::TcpTraffic>& all) {
    std::set<std::pair<std::uint16_t, std::uint16_t>> ports;
    for (const auto& [socket, counter] : own) {
        ports.emplace(all.at(socket).local_port, all.at(socket).remote_port);
    }
    std::erase_if(own, [&](const auto& connection) {
        return ports.contains({all.at(connection.first).remote_port, all.at(connection.first).local_port});
    });
}

}  // namespace

WorkMeter::WorkMeter(WorkSources sources, Instant now) : sources_(sources), work_(now), steps_(count_steps()) {
}

// Returns a sum of step counters for each local rank. The value itself has no meaning; a change shows progress.
std::map<int, std::uint64_t> WorkMeter::count_steps() const {
    std::map<int, std::uint64_t> steps;
    for (const SharedPage& shared : sources_.channel.pages()) {
        const wire::StepCount count = wire::read_step_count(*shared.page);
        steps[shared.local_rank] += count.asked + count.begun;
    }
    return steps;
}

// Returns whether some worker has made a step or is using GPU memory. These checks are cheap: they do not read /proc.
bool WorkMeter::read_progress(const std::vector<TraceTarget>& workers, Instant now) {
    std::map<int, std::uint64_t> before = std::exchange(steps_, count_steps());
    bool has_progress = false;
    for (const TraceTarget& worker : workers) {
        const int rank = worker.local_rank;
        const std::optional<GpuActivity> gpu = sources_.hardware.activity(rank, ranks_[rank].has_gpu_open);
        if (steps_[rank] != before[rank] || (gpu && gpu->memory_percent > 0)) {
            work_.note_progress(rank, now);
            has_progress = true;
        }
    }
    return has_progress;
}

bool WorkMeter::read(const std::vector<TraceTarget>& workers, Extent extent) {
    const Instant now = os::now();
    bool has_worked = read_progress(workers, now);
    if (has_worked && extent == Extent::kUntilWork) {
        work_.forget_counters(std::nullopt);
        return true;
    }
    const auto read_rank = [this, now](const TraceTarget& worker, bool with_connections) {
        const core::WorkSign sign = work_.on_counters(worker.local_rank, read_counters(worker, with_connections), now);
        return core::needs_no_stack(sign);
    };
    const std::optional<core::NodeWork::Lead> lead = extent == Extent::kUntilWork ? work_.lead() : std::nullopt;
    const auto leader = lead ? std::ranges::find(workers, lead->local_rank, &TraceTarget::local_rank) : workers.end();
    if (leader != workers.end() && read_rank(*leader, lead->sign == core::WorkSign::kConnections)) {
        work_.forget_counters(lead->local_rank);
        has_worked = true;
    } else {
        for (auto worker = workers.begin(); worker != workers.end(); ++worker) {
            has_worked = (worker != leader && read_rank(*worker, true)) || has_worked;
        }
    }
    connections_.reset();
    return has_worked;
}

// Sums the counters of a worker's process tree. Threads are read individually only in the main program and in processes
// that use a GPU, because only those may busy-wait, which looks like work. A DataLoader worker (pt_data_worker) does
// not count as a GPU user, since it has merely inherited the GPU's descriptors.
core::RankCounters WorkMeter::read_counters(const TraceTarget& worker, bool with_connections) {
    Rank& rank = ranks_[worker.local_rank];
    std::map<pid_t, Process> known = std::exchange(rank.processes, {});
    const std::vector<TreeProcess> tree = read_worker_tree(worker.pid);
    core::RankCounters counters{.printed_bytes = sources_.pump.seen_output(worker.local_rank).piped_bytes};
    if (with_connections) {
        counters.connections.emplace();
    }
    rank.has_gpu_open = false;
    for (const auto& [facts, is_tracker] : tree) {
        const bool has_gpu_open = read_descriptors(facts.pid, with_connections, counters);
        if (is_tracker) {
            continue;
        }
        const os::IoCounters io = os::read_io_counters(facts.pid);
        counters.cpu_time += Duration(std::chrono::seconds(1)) / ::sysconf(_SC_CLK_TCK) * facts.cpu_ticks;
        counters.read_bytes += io.read_bytes;
        counters.fetched_bytes += io.fetched_bytes;
        counters.written_bytes += io.written_bytes;
        counters.write_calls += io.write_calls;
        rank.has_gpu_open = rank.has_gpu_open || has_gpu_open;
        Process& process = rank.processes[facts.pid] = std::move(known[facts.pid]);
        if (facts.pid == tree.front().facts.pid || (has_gpu_open && facts.command != "pt_data_worker")) {
            read_threads(facts, process, counters);
        }
    }
    if (counters.connections && connections_) {
        drop_inner_connections(*counters.connections, *connections_);
    }
    counters.printed_bytes +=
        os::file_position(worker.pid, STDOUT_FILENO) + os::file_position(worker.pid, STDERR_FILENO);
    return counters;
}

// Returns whether the process has opened a GPU, and adds its TCP traffic to `counters` if `with_connections` is set.
// Ranks connect to each other at ephemeral ports, and to servers at fixed ports. Connections with a fixed local port
// are skipped, because serving the store or metrics is not the rank's own work.
bool WorkMeter::read_descriptors(pid_t pid, bool with_connections, core::RankCounters& counters) {
    bool has_gpu_open = false;
    for (const auto& [fd, target] : os::descriptor_targets(pid)) {
        has_gpu_open = has_gpu_open || os::is_gpu_device(target);
        if (!with_connections || !target.starts_with("socket:")) {
            continue;
        }
        if (!connections_) {
            connections_ = os::read_tcp_traffic();
        }
        const auto found = connections_->find(target);
        if (found != connections_->end() && found->second.has_ephemeral_local_port) {
            (*counters.connections)[target] = {found->second.bytes, found->second.has_ephemeral_remote_port};
        }
    }
    return has_gpu_open;
}

void WorkMeter::read_threads(const os::ProcessFacts& facts, Process& process, core::RankCounters& counters) {
    constexpr Duration kReopenInterval = std::chrono::seconds(60);
    for (const pid_t thread : os::threads_of(facts.pid)) {
        if (const std::optional<Duration> time = os::read_thread_cpu_time(facts.pid, thread)) {
            counters.thread_times[thread] = *time;
        }
    }
    if (std::exchange(process.cpu_ticks, facts.cpu_ticks) == facts.cpu_ticks ||
        !(process.python || stacks::is_python_interpreter(facts.pid))) {
        return;
    }
    // bounded_read() may time out while its lambda keeps running, so the lambda takes over the PythonProcess until it
    // returns.
    std::shared_ptr<stacks::PythonProcess> python = std::move(process.python);
    if (os::now() >= process.open_python_at) {
        python.reset();
        process.open_python_at = os::now() + kReopenInterval;
    }
    auto read = os::bounded_read(facts.pid, [python](pid_t pid) {
        std::optional<stacks::PythonProcess> opened = python ? std::nullopt : stacks::PythonProcess::open(pid);
        const auto used = opened ? std::make_shared<stacks::PythonProcess>(std::move(*opened)) : python;
        return std::pair(used, used ? used->stack(stacks::kMostFrames) : std::nullopt);
    });
    if (read && read->second) {
        process.python = read->first;
        counters.python_main_stacks[facts.pid] = std::move(*read->second);
    }
}

core::GpuState WorkMeter::gpu_state(int local_rank) const {
    const auto rank = ranks_.find(local_rank);
    const bool has_gpu_open = rank != ranks_.end() && rank->second.has_gpu_open;
    if (const std::optional<GpuActivity> gpu = sources_.hardware.activity(local_rank, has_gpu_open)) {
        const bool is_told = gpu->busy_percent >= 0 && gpu->memory_percent >= 0;
        return !is_told                ? core::GpuState::kUnread
               : gpu->busy_percent > 0 ? core::GpuState::kBusy
                                       : core::GpuState::kIdle;
    }
    return has_gpu_open ? core::GpuState::kUnread : core::GpuState::kNone;
}

std::set<int> WorkMeter::pids(int local_rank) const {
    std::set<int> pids;
    if (const auto rank = ranks_.find(local_rank); rank != ranks_.end()) {
        for (const auto& [pid, process] : rank->second.processes) {
            pids.insert(pid);
        }
    }
    return pids;
}

}  // namespace ddl::run
