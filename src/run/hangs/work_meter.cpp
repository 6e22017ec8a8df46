#include "run/hangs/work_meter.hpp"

#include <unistd.h>

#include <utility>

#include "os/bounded_read.hpp"
#include "os/clock.hpp"
#include "stacks/system_call.hpp"
#include "wire/progress.hpp"

namespace ddl::run {

WorkMeter::WorkMeter(WorkSources sources, MeteredJob& job, Instant now)
    : sources_(sources), job_(job), work_(now), steps_(count_steps()) {
}

// Returns a sum of step counters for each local rank. The value itself has no meaning; a change shows progress.
std::map<int, std::uint64_t> WorkMeter::count_steps() const {
    std::map<int, std::uint64_t> steps;
    for (const SharedPage& shared : sources_.channel.pages()) {
        const wire::StepCount count = wire::read_step_count(*shared.page);
        steps[shared.local_rank] += count.asked + count.begun + shared.page->collectives;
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
        job_.has_gpu_been_busy = job_.has_gpu_been_busy || (gpu && gpu->busy_percent > 0);
        job_.has_gpu_used_memory = job_.has_gpu_used_memory || (gpu && gpu->memory_percent > 0);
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
    const auto read_rank = [this, now](const TraceTarget& worker, bool with_transfers) {
        const core::WorkSign sign = work_.on_counters(worker.local_rank, read_counters(worker, with_transfers), now);
        return core::needs_no_stack(sign);
    };
    const std::optional<core::NodeWork::Lead> lead = extent == Extent::kUntilWork ? work_.lead() : std::nullopt;
    const auto leader = lead ? std::ranges::find(workers, lead->local_rank, &TraceTarget::local_rank) : workers.end();
    if (leader != workers.end() && read_rank(*leader, lead->sign == core::WorkSign::kTransfers)) {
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

// Sums the counters of a worker's process tree. Threads are timed individually only in the main program and in
// processes that use a GPU, because only those may busy-wait, which looks like work. A DataLoader worker
// (pt_data_worker) does not count as a GPU user, since it has merely inherited the GPU's descriptors.
core::RankCounters WorkMeter::read_counters(const TraceTarget& worker, bool with_transfers) {
    Rank& rank = ranks_[worker.local_rank];
    std::map<pid_t, Process> known = std::exchange(rank.processes, {});
    const std::vector<TreeProcess> tree = read_worker_tree(worker.pid);
    core::RankCounters counters{.printed_bytes = sources_.pump.seen_output(worker.local_rank).piped_bytes};
    if (with_transfers) {
        counters.connections.emplace();
    }
    rank.has_gpu_open = false;
    for (const auto& [facts, is_tracker] : tree) {
        const bool has_gpu_open = read_descriptors(facts.pid, with_transfers, counters);
        if (is_tracker) {
            continue;
        }
        const os::IoCounters io = os::read_io_counters(facts.pid);
        counters.cpu_time += Duration(std::chrono::seconds(1)) / ::sysconf(_SC_CLK_TCK) * facts.cpu_ticks;
        counters.read_bytes += io.read_bytes;
        counters.read_calls += io.read_calls;
        counters.fetched_bytes += io.fetched_bytes;
        counters.written_bytes += io.written_bytes;
        counters.write_calls += io.write_calls;
        rank.has_gpu_open = rank.has_gpu_open || has_gpu_open;
        Process& process = rank.processes[facts.pid] = std::move(known[facts.pid]);
        const bool may_spin =
            facts.pid == tree.front().facts.pid || (has_gpu_open && facts.command != "pt_data_worker");
        if ((may_spin || with_transfers) && read_threads(facts.pid, process, with_transfers)) {
            counters.waits_for_files = true;
        }
        if (may_spin) {
            for (const auto& [thread, counted] : process.threads) {
                counters.thread_times[thread] = counted.cpu_time;
            }
            read_python_stack(facts, process, counters);
        }
    }
    if (counters.connections && connections_) {
        check_peers(rank, *counters.connections);
    }
    counters.output_mark = with_transfers ? output_mark(worker, counters.write_calls) : "";
    counters.printed_bytes +=
        os::file_position(worker.pid, STDOUT_FILENO) + os::file_position(worker.pid, STDERR_FILENO);
    return counters;
}

// Output that bypasses the agent cannot be compared, so any of it counts as a change. If it goes to no file, any write
// call may have been such output.
std::string WorkMeter::output_mark(const TraceTarget& worker, std::int64_t write_calls) const {
    const SeenOutput seen = sources_.pump.seen_output(worker.local_rank);
    std::int64_t unseen = seen.has_stdout ? 0 : os::file_position(worker.pid, STDOUT_FILENO);
    unseen = seen.has_stdout || unseen > 0 ? unseen : write_calls;
    for (const int fd : seen.own_files) {
        unseen += os::file_position(worker.pid, fd);
    }
    return sources_.pump.latest_lines(worker.local_rank) + std::to_string(unseen);
}

// Removes from `own` the connections that have both ends inside one worker's process tree, since their traffic is not
// work. For example, an experiment tracker may run as a child and receive a copy of all that the worker prints. The
// store is no rank. In a job on one node, neither is any other peer, unless another worker holds the other end.
void WorkMeter::check_peers(Rank& rank, std::map<std::string, core::ConnectionCounter>& own) const {
    const auto holds_peer = [this](const Rank& holder, const std::string& socket) {
        return holder.ports.contains({connections_->at(socket).remote_port, connections_->at(socket).local_port});
    };
    rank.ports.clear();
    for (const auto& [socket, counter] : own) {
        rank.ports.emplace(connections_->at(socket).local_port, connections_->at(socket).remote_port);
    }
    std::erase_if(own, [&](const auto& connection) { return holds_peer(rank, connection.first); });
    for (auto& connection : own) {
        const auto is_peer = [&](const auto& other) {
            return holds_peer(other.second, connection.first);
        };
        connection.second.has_outside_peer = connections_->at(connection.first).remote_port == job_.store_port ||
                                             (job_.is_on_one_node && std::ranges::none_of(ranks_, is_peer));
    }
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
            const auto& [bytes, sent, received, silent_for] = found->second.carried;
            (*counters.connections)[target] = {bytes, found->second.has_ephemeral_remote_port, sent, received,
                                               silent_for};
        }
    }
    return has_gpu_open;
}

// Reads the counters of the process's threads. With `with_file_waits`, it returns whether a thread that has run since
// the previous reading waits for a file system. No byte count shows a scan of folders, or a mapped file on FUSE.
bool WorkMeter::read_threads(pid_t pid, Process& process, bool with_file_waits) {
    std::map<pid_t, os::ThreadCounters> before = std::exchange(process.threads, {});
    bool waits = false;
    for (const pid_t thread : os::threads_of(pid)) {
        if (const std::optional<os::ThreadCounters> counted = os::read_thread_counters(pid, thread)) {
            process.threads[thread] = *counted;
            const bool has_run = counted->runs > before[thread].runs;
            waits = waits || (with_file_waits && has_run && stacks::waits_for_file_system(pid, thread));
        }
    }
    return waits;
}

void WorkMeter::read_python_stack(const os::ProcessFacts& facts, Process& process, core::RankCounters& counters) {
    constexpr Duration kReopenInterval = std::chrono::seconds(60);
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
        const bool is_told = gpu->busy_percent >= 0 && gpu->memory_percent >= 0 &&
                             (gpu->busy_percent > 0 ? job_.has_gpu_used_memory : job_.has_gpu_been_busy);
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
