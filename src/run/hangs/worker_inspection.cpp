#include "run/hangs/worker_inspection.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "os/bounded_read.hpp"
#include "os/family.hpp"
#include "os/process.hpp"
#include "run/hangs/nccl_ras.hpp"
#include "run/hangs/process_snapshot.hpp"

namespace ddl::run {
namespace {

// The number of snapshots per inspection. The first snapshot only finds out which threads may be stopped in the later
// snapshots. Its native stacks may be incomplete, and are discarded.
constexpr std::size_t kSnapshots = 4;
constexpr Duration kBetweenSnapshots = std::chrono::milliseconds(200);
constexpr Duration kNativeStacksLimit = std::chrono::seconds(5);
constexpr Duration kOutsidersLimit = std::chrono::seconds(3);
// The event loop gets a turn after this many processes, so that a worker with many children does not delay the leases.
constexpr std::size_t kProcessesPerTurn = 32;
constexpr std::size_t kMaxNativeThreads = 32;

// A shell's or timeout's handlers do not count, because they only pass a signal on or end the program.
bool has_own_handler(pid_t pid, const std::set<int>& library_signals) {
    const auto is_own = [pid, &library_signals](int signal) {
        return !library_signals.contains(signal) && os::catches(pid, signal);
    };
    return (is_own(SIGUSR1) || is_own(SIGUSR2) || is_own(SIGALRM)) && !os::is_wrapper(pid);
}

}  // namespace

WorkerInspection::WorkerInspection(net::Loop& loop, StackReader& reader, Order order, Done done)
    : reader_(reader), order_(std::move(order)), done_(std::move(done)), pause_(loop), limit_(loop) {
    pause_.start(Duration::zero(), [this] { take_snapshot(); });
    limit_.start(kNativeStacksLimit, [this] {
        order_.reads_native_stacks = false;
        if (std::exchange(request_, nullptr)) {
            unread_.clear();
            read_next_stack();
        }
    });
}

// Every snapshot covers the worker's main program and the processes that have a busy thread. The worker's other
// processes are included only in the last snapshot.
void WorkerInspection::take_snapshot() {
    snapshots_.emplace_back();
    tree_ = read_worker_tree(order_.worker);
    read_processes(0);
}

// Adds the processes of `tree_` from index `first` on to the newest snapshot.
void WorkerInspection::read_processes(std::size_t first) {
    core::RankSnapshot& rank = snapshots_.back();
    const auto is_busy = [this](pid_t thread) {
        return order_.busy_threads.contains(thread);
    };
    for (std::size_t index = first; index < tree_.size(); ++index) {
        if (index == first + kProcessesPerTurn) {
            pause_.start(std::chrono::milliseconds(1), [this, index] { read_processes(index); });
            return;
        }
        const auto& [facts, is_tracker] = tree_[index];
        const bool matters = rank.empty() || std::ranges::any_of(os::threads_of(facts.pid), is_busy);
        if (is_tracker || (!matters && snapshots_.size() < kSnapshots)) {
            continue;
        }
        std::optional<core::ProcessSnapshot> process = os::bounded_read(
            facts.pid, [worker = order_.worker](pid_t pid) { return take_process_snapshot(pid, worker); });
        if (process && process->threads.empty() && !rank.empty()) {
            continue;  // This child has just exited.
        }
        // If the read timed out, the process's memory is locked. Only a driver or a file system holds that lock for
        // long, so the process is recorded as waiting for a file.
        rank.push_back(std::move(process).value_or(core::ProcessSnapshot{{{facts.pid, "", wire::WaitKind::kFile}}}));
        rank.back().has_own_handler = has_own_handler(facts.pid, order_.library_signals);
        if (matters && snapshots_.size() == kSnapshots) {
            has_nccl_ = has_nccl_ || has_nccl_communicator(facts.pid);
        }
        if (matters && process && order_.reads_native_stacks) {
            choose_native_stacks(rank.size() - 1);
        }
    }
    read_next_stack();
}

// Queues the threads of process `index` whose native stacks are needed. If there are too many, the main thread and the
// busy threads are preferred.
void WorkerInspection::choose_native_stacks(std::size_t index) {
    const core::ProcessSnapshot& process = snapshots_.back()[index];
    std::vector<Unread> chosen;
    const auto is_busy = [&](std::size_t thread) {
        return order_.busy_threads.contains(process.threads[thread].id);
    };
    for (std::size_t thread = 0; thread < process.threads.size(); ++thread) {
        if (core::needs_native_stack(process, process.threads[thread], is_busy(thread))) {
            chosen.push_back({index, thread});
        }
    }
    std::ranges::stable_partition(chosen, [&is_busy](Unread one) { return one.thread == 0 || is_busy(one.thread); });
    chosen.resize(std::min(chosen.size(), kMaxNativeThreads));
    unread_.insert(unread_.end(), chosen.begin(), chosen.end());
}

void WorkerInspection::read_next_stack() {
    while (!unread_.empty()) {
        core::ProcessSnapshot& process = snapshots_.back()[unread_.front().process];
        core::ThreadSnapshot& thread = process.threads[unread_.front().thread];
        unread_.pop_front();
        const stacks::StackRequest request{stacks::StackRequest::Kind::kWatched, process.threads.front().id, thread.id};
        request_ = reader_.ask(request, [this, &thread](stacks::StackAnswer answer) {
            request_.reset();
            if (!answer.threads.empty() && snapshots_.size() > 1) {
                thread.native = std::move(answer.threads.front().stack);
            }
            read_next_stack();
        });
        if (request_) {
            return;
        }
    }
    const bool is_last = snapshots_.size() == kSnapshots;
    pause_.start(is_last ? Duration::zero() : kBetweenSnapshots,
                 [this, is_last] { is_last ? find_holders() : take_snapshot(); });
}

// A wait at a pipe or a semaphore is inside the job only if the worker's processes hold the other end, and no process
// outside the job holds it too. Reading all processes is costly, so it is left out if the wait is open anyway.
void WorkerInspection::find_holders() {
    std::set<std::string> awaited;
    for (const core::ProcessSnapshot& process : snapshots_.back()) {
        for (const core::ThreadSnapshot& thread : process.threads) {
            if (!thread.shared_object.empty()) {
                (thread.shared_object.starts_with("pipe:") ? awaited : inner_objects_).insert(thread.shared_object);
            }
        }
    }
    for (auto process = tree_.begin(); process != tree_.end() && !awaited.empty(); ++process) {
        for (const std::string& object : objects_held_by(process->facts.pid, awaited)) {
            inner_objects_.insert(awaited.extract(object));
        }
    }
    if (!inner_objects_.empty() && core::find_rank_wait(snapshots_, {order_.gpu, has_nccl_}).only_ranks_can_end) {
        outsiders_ = processes_outside(order_.all_workers);
        limit_.start(kOutsidersLimit, [this] { inner_objects_.clear(); });
    }
    read_outsiders();
}

// Processes that cannot be read in time are taken to hold everything. One thread reads a whole batch, because on a busy
// machine each new thread waits longer for a CPU than its reading takes.
void WorkerInspection::read_outsiders() {
    std::vector<pid_t> batch;
    for (; batch.size() < kProcessesPerTurn && !outsiders_.empty(); outsiders_.pop_back()) {
        batch.push_back(outsiders_.back());
    }
    const auto without_held = [batch, objects = inner_objects_](pid_t /*first*/) {
        std::set<std::string> left = objects;
        for (const pid_t pid : batch) {
            for (const std::string& object : objects_held_by(pid, left)) {
                left.erase(object);
            }
        }
        return left;
    };
    if (!batch.empty()) {
        inner_objects_ = os::bounded_read(batch.front(), without_held).value_or(std::set<std::string>());
    }
    const bool is_done = outsiders_.empty() || inner_objects_.empty();
    pause_.start(std::chrono::milliseconds(1), [this, is_done] { is_done ? finish() : read_outsiders(); });
}

void WorkerInspection::finish() {
    limit_.cancel();
    for (core::ProcessSnapshot& process : snapshots_.back()) {
        for (core::ThreadSnapshot& thread : process.threads) {
            if (!thread.shared_object.empty() && !inner_objects_.contains(thread.shared_object)) {
                thread.wait = wire::WaitKind::kShared;
            }
        }
    }
    core::RankWait wait = core::find_rank_wait(snapshots_, {order_.gpu, has_nccl_});
    wait.peers_hash = wait.only_ranks_can_end ? hash_of_peers(tree_, order_.store_port) : 0;
    std::exchange(done_, nullptr)(std::move(wait));
}

}  // namespace ddl::run
