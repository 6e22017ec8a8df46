#include "run/workers/store_wait_watch.hpp"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "base/text.hpp"
#include "os/bounded_read.hpp"
#include "os/procfs.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/host_facts.hpp"
#include "stacks/process_files.hpp"
#include "stacks/python_stack.hpp"

namespace ddl::run {
namespace {

// A shorter wait gets no warning, because the worker may be about to reach the right store.
constexpr Duration kWaitBeforeWarning = std::chrono::seconds(5);
// PyTorch's own timeout has ended the wait by then.
constexpr Duration kLastStoreLook = std::chrono::hours(1);
constexpr std::size_t kMaxProcessesRead = 8;

// Returns the process whose Python is in _create_c10d_store (torch/distributed/rendezvous.py), or 0. Descendants are
// checked too, because the worker may be a wrapper around Python.
pid_t process_that_connects(pid_t worker) {
    std::vector<pid_t> pids = {worker};
    for (const os::ProcessFacts& process : os::descendants_of(worker, {})) {
        pids.push_back(process.pid);
    }
    pids.resize(std::min(pids.size(), kMaxProcessesRead));
    const auto found = std::ranges::find_if(pids, [](pid_t pid) {
        const auto stack = os::bounded_read(pid, stacks::python_stack).value_or(std::nullopt);
        return stack && !stack->empty() && stack->front().function == "_create_c10d_store";
    });
    return found == pids.end() ? 0 : *found;
}

// Returns the port at which the process expects the agent's store, or 0 if it serves a store itself.
std::uint16_t port_awaited_by(pid_t pid) {
    const auto environment = os::bounded_read(pid, stacks::present_environment).value_or(std::vector<std::string>());
    const bool is_client = plan::lookup(environment, "TORCHELASTIC_USE_AGENT_STORE").value == "True";
    const Result<int> port = plan::parse_count(plan::lookup(environment, "MASTER_PORT").value, 1, UINT16_MAX);
    return static_cast<std::uint16_t>(is_client ? port.value_or(0) : 0);
}

}  // namespace

StoreWaitWatch::StoreWaitWatch(net::Loop& loop, StoreHost& store, const Workers& workers,
                               std::function<void(const std::string&)> warn)
    : store_(store), workers_(workers), warn_(std::move(warn)), timer_(loop) {
}

void StoreWaitWatch::begin_round(const plan::LaunchPlan& plan, const wire::Assignment& round) {
    timer_.cancel();
    waits_since_.reset();
    if (round.serves_store && plan.worker_store == plan::WorkerStore::kAgent) {
        address_ = host_and_port(round.master_addr, round.master_port);
        port_ = round.master_port;
        is_under_slurm_ = plan.platform.is_slurm;
        timer_.start(shortest_pause(), [this] { look(shortest_pause()); });
    }
}

// Wrappers that set MASTER_PORT are common under Slurm, and their workers wait until the next check.
Duration StoreWaitWatch::shortest_pause() const {
    return is_under_slurm_ ? std::chrono::seconds(1) : kWaitBeforeWarning;
}

// Checks whether the first worker waits for a store. Outside Slurm, the checks end once the store has a client. Under
// Slurm they go on, because that client may be an agent or ddlaunch's library while PyTorch still waits.
void StoreWaitWatch::look(Duration age) {
    constexpr int kAgePerPause = 8;
    const bool has_clients = !store_.visitors().empty();
    if ((has_clients && !is_under_slurm_) || age > kLastStoreLook) {
        return;
    }
    const std::vector<TraceTarget> targets = workers_.targets();
    const pid_t process = targets.empty() ? 0 : process_that_connects(targets.front().pid);
    const std::uint16_t port = process == 0 ? 0 : port_awaited_by(process);
    if (port != 0 && port != port_ && store_.serve_also_at(port)) {
        return;
    }
    waits_since_ = process == 0 || has_clients ? std::nullopt : std::optional(waits_since_.value_or(age));
    if (waits_since_ && age - *waits_since_ >= kWaitBeforeWarning) {
        warn_("rank " + std::to_string(targets.front().rank) +
              " waits in init_process_group, but no worker has connected to the store at " + address_ +
              "; if the program sets MASTER_PORT, MASTER_ADDR or a tcp:// address itself, remove that or pass "
              "--worker-store=worker");
        return;
    }
    const Duration pause = std::max(shortest_pause(), age / kAgePerPause);
    timer_.start(pause, [this, age, pause] { look(age + pause); });
}

}  // namespace ddl::run
