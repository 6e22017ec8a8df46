#include "run/workers/store_wait_watch.hpp"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "base/text.hpp"
#include "os/bounded_read.hpp"
#include "os/procfs.hpp"
#include "stacks/python_stack.hpp"

namespace ddl::run {
namespace {

constexpr Duration kFirstStoreLook = std::chrono::seconds(5);
// Checking stops when its interval reaches this length. PyTorch's own timeout has ended the wait by then.
constexpr Duration kLongestStoreLook = std::chrono::minutes(30);
constexpr std::size_t kMaxProcessesRead = 8;

// Whether the worker's Python is in _create_c10d_store (torch/distributed/rendezvous.py). Descendants are checked too,
// because the worker may be a wrapper around Python.
bool connects_to_a_store(pid_t worker) {
    std::vector<pid_t> pids = {worker};
    for (const os::ProcessFacts& process : os::descendants_of(worker, {})) {
        pids.push_back(process.pid);
    }
    pids.resize(std::min(pids.size(), kMaxProcessesRead));
    return std::ranges::any_of(pids, [](pid_t pid) {
        const auto stack = os::bounded_read(pid, stacks::python_stack).value_or(std::nullopt);
        return stack && !stack->empty() && stack->front().function == "_create_c10d_store";
    });
}

}  // namespace

StoreWaitWatch::StoreWaitWatch(net::Loop& loop, const StoreHost& store, const Workers& workers,
                               std::function<void(const std::string&)> warn)
    : store_(store), workers_(workers), warn_(std::move(warn)), timer_(loop) {
}

void StoreWaitWatch::begin_round(const plan::LaunchPlan& plan, const wire::Assignment& round) {
    timer_.cancel();
    was_connecting_ = false;
    if (round.serves_store && plan.worker_store == plan::WorkerStore::kAgent) {
        address_ = host_and_port(round.master_addr, round.master_port);
        look_after(kFirstStoreLook);
    }
}

// Schedules the next check. The warning needs two checks in a row that find the worker connecting, because a single
// check may catch it just before it reaches the right store.
void StoreWaitWatch::look_after(Duration wait) {
    timer_.start(was_connecting_ ? kFirstStoreLook : wait, [this, wait] {
        const std::vector<TraceTarget> targets = workers_.targets();
        if (!store_.visitors().empty()) {
            return;
        }
        const bool connects = !targets.empty() && connects_to_a_store(targets.front().pid);
        if (std::exchange(was_connecting_, connects) && connects) {
            warn_("rank " + std::to_string(targets.front().rank) +
                  " waits in init_process_group, but no worker has connected to the store at " + address_ +
                  "; if the program sets MASTER_PORT, MASTER_ADDR or a tcp:// address itself, remove that or pass "
                  "--worker-store=worker");
        } else if (wait < kLongestStoreLook) {
            look_after(wait + wait / 2);
        }
    });
}

}  // namespace ddl::run
