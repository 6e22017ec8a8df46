#include "sim/blame_job.hpp"

#include <algorithm>
#include <csignal>
#include <deque>
#include <functional>
#include <utility>

#include "base/text.hpp"
#include "core/agent/agent.hpp"
#include "core/rounds/coordinator.hpp"
#include "core/stacks/traces.hpp"
#include "run/workers/exit_watch.hpp"
#include "sim/blame_shell.hpp"

namespace ddl::sim::blame {
namespace {

using namespace std::chrono_literals;

constexpr Instant kStart = Instant(1h);
constexpr Instant kFaultAt = kStart + kFaultTime;

wire::Message through_bytes(const wire::Message& message) {
    wire::MessageReader reader;
    reader.feed(wire::encode(message));
    return reader.next().value().value();
}

wire::Stack stack_in(Place place, bool is_readable) {
    static const std::map<Place, wire::Frame> kInnermost = {
        {Place::kCollective, {"all_reduce", "torch.distributed.distributed_c10d", "distributed_c10d.py", 2942}},
        {Place::kBackward, {"_engine_run_backward", "torch.autograd.graph", "graph.py", 841}},
        {Place::kLossItem, {"log_loss", "train", "train.py", 40}},
        {Place::kCopyToGpu, {"copy_to_gpu", "train", "train.py", 35}},
        {Place::kLoading, {"read_shard", "data", "data.py", 7}},
        {Place::kSaving, {"save", "torch.serialization", "serialization.py", 967}},
        {Place::kCleanUp, {"clean_up", "train", "train.py", 60}},
    };
    if (!is_readable || place == Place::kAfterMain) {
        return {{{"python3, state S in futex_wait_queue"}}, "state from /proc"};
    }
    wire::Stack stack{{kInnermost.at(place), {"main", "train", "train.py", 71}, {"<module>", "train", "train.py", 90}},
                      "Python stack"};
    if (place == Place::kLossItem || place == Place::kCopyToGpu) {
        mark_wait_for_gpu(stack);
    }
    return stack;
}

// Without the frames of tracebacks, and without the middle of a long text.
std::string abridged(const std::string& text) {
    std::string shown;
    int count = 0;
    for (const std::string_view line : split(text, '\n')) {
        const bool is_frame = line.starts_with("  ") || line.find("]:   ") != std::string_view::npos;
        if (!line.empty() && !is_frame && ++count <= 5) {
            shown += " | " + printable(line.substr(0, 150));
        }
    }
    return shown + (count > 5 ? " | and " + std::to_string(count - 5) + " more lines" : "");
}

core::AgentSettings settings_of(const Round& round, int node) {
    core::AgentSettings settings;
    settings.terms.job_id = "job";
    settings.terms.backend = "c10d";
    settings.terms.min_nodes = settings.terms.max_nodes = static_cast<int>(round.nodes.size());
    settings.terms.hang_timeout = round.hang_timeout;
    settings.terms.node_failure_limit = 3;
    settings.node.name = settings.node.incarnation = node_name(node);
    settings.node.addresses = {"10.0.0." + std::to_string(node + 1)};
    settings.node.workers = round.ranks_per_node;
    settings.hosts = node == 0;
    settings.checks_hardware = true;
    settings.join_timeout = settings.teardown_timeout = 10min;
    settings.restart_grace = settings.shutdown_timeout = 30s;
    return settings;
}

core::CoordinatorSettings coordinator_settings(const Round& round) {
    core::CoordinatorSettings settings;
    settings.terms = settings_of(round, 0).terms;
    settings.endpoint_host = settings.local_name = node_name(0);
    settings.join_timeout = settings.farewell_timeout = 10min;
    return settings;
}

class SimulatedJob {
public:
    explicit SimulatedJob(const Round& round);
    Outcome run();

private:
    struct Node {
        int index = 0;
        NodeDelays delays;
        core::Agent agent;
        Instant wrote_at = kFaultAt;
        bool is_lost = false;

        [[nodiscard]] PeerId peer() const {
            return index == 0 ? PeerId::kLocal : static_cast<PeerId>(index);
        }
    };
    struct Worker {
        int rank = 0;
        const Rank* plan = nullptr;
        const Script* script = nullptr;  // that it follows
        Place place = Place::kCollective;
        bool is_connected = true;
        bool is_alive = true;
        bool is_stopped = false;
        WatchedWorker watched;
        Evidence evidence;
    };

    void after(Duration delay, std::function<void()> task) {
        tasks_.emplace(now_ + delay, std::move(task));
    }
    Node& node_of(const Worker& worker) {
        return nodes_.at(static_cast<std::size_t>(round_.node_of(worker.rank)));
    }
    Worker& worker_of(const Node& node, int local_rank) {
        const int rank = node.index * round_.ranks_per_node + local_rank;
        return workers_.at(static_cast<std::size_t>(rank));
    }
    void note(const std::string& text) {
        const std::chrono::duration<double> since_fault = now_ - kFaultAt;
        outcome_.history += "  " + std::to_string(since_fault.count()) + " s  " + text + "\n";
    }
    void note(const Worker& worker, const std::string& text) {
        note("rank " + std::to_string(worker.rank) + " " + text);
    }

    void step();
    void tell(Node& node, core::AgentEvent event, Duration delay = {});
    void tell_coordinator(core::CoordinatorEvent event, Duration delay = {});
    void deliver(const core::SendTo& sent);
    void begin_fault();
    void lose(Node& node);
    void watch_silence(Node& node);

    void follow(Worker& worker, const Script& script);
    void react(Worker& worker, const Script& script, Duration delay);
    void act(Worker& worker, const Action& action);
    void write(Worker& worker, const Action& action);
    void disconnect(Worker& worker);
    void end(Worker& worker, bool signalled, int status);

    void perform(Node& node, const core::ToCoordinator& effect) {
        tell_coordinator(core::PeerSaid{node.peer(), through_bytes(effect.message)}, node.delays.messages);
    }
    void perform(Node& node, const core::PrepareStore& /*effect*/) {
        perform(node, core::CheckHardware{});
        tell(node, core::StorePrepared{40000});
    }
    void perform(Node& node, const core::SweepFamilies& /*effect*/) {
        tell(node, core::Swept{0, true, ""});
    }
    void perform(Node& /*node*/, const core::Report& effect) {
        outcome_.over = effect.over;
    }
    void perform(Node& node, const core::LookAtWorker& effect);
    void perform(Node& node, const core::StartWorkers& effect);
    void perform(Node& node, const core::SignalWorkers& effect);
    void perform(Node& node, const core::TakeTraces& effect);
    void perform(Node& node, const core::CheckHardware& effect);
    void perform(Node& /*node*/, const auto& /*effect_without_answer*/) {
    }

    const Round& round_;
    Instant now_ = kStart;
    std::multimap<Instant, std::function<void()>> tasks_;
    core::Coordinator coordinator_;
    std::deque<Node> nodes_;
    std::deque<Worker> workers_;
    bool is_stopped_ = false;
    Outcome outcome_;
};

SimulatedJob::SimulatedJob(const Round& round)
    : round_(round), coordinator_(coordinator_settings(round), std::make_unique<core::Mandate>(), kStart) {
    for (const NodeDelays& delays : round.nodes) {
        const int index = static_cast<int>(nodes_.size());
        const core::AgentSettings settings = settings_of(round, index);
        Node& node = nodes_.emplace_back(Node{index, delays, core::Agent(settings, now_)});
        const std::string address = settings.hosts ? "" : settings.node.addresses.front();
        tell_coordinator(core::PeerArrived{node.peer(), address});
        tell(node, core::SessionUp{address, settings.hosts});
    }
    for (const Rank& plan : round.ranks) {
        Worker& worker = workers_.emplace_back();
        worker.rank = static_cast<int>(workers_.size()) - 1;
        worker.plan = &plan;
        follow(worker, plan.training);
    }
    after(kFaultTime, [this] { begin_fault(); });
}

Outcome SimulatedJob::run() {
    constexpr int kMaxSteps = 100'000;
    for (int steps = 0; !outcome_.over && steps < kMaxSteps && now_ < kFaultAt + 1h; ++steps) {
        step();
    }
    for (const Worker& worker : workers_) {
        outcome_.ranks.push_back(worker.evidence);
    }
    return outcome_;
}

// Runs a task that is due, or else moves the clock to the next task or deadline.
void SimulatedJob::step() {
    Instant next = tasks_.empty() ? now_ + 1h : tasks_.begin()->first;
    if (next <= now_) {
        tasks_.extract(tasks_.begin()).mapped()();
        return;
    }
    Node* due = nullptr;
    for (Node& node : nodes_) {
        if (const auto deadline = node.agent.next_deadline(); deadline && *deadline < next && !node.is_lost) {
            next = *deadline;
            due = &node;
        }
    }
    const Instant of_coordinator = coordinator_.next_deadline().value_or(Instant::max());
    now_ = std::max(now_, std::min(next, of_coordinator));
    if (of_coordinator <= now_) {
        tell_coordinator(core::TimePassed{});
    } else if (due != nullptr) {
        tell(*due, core::AgentTime{});
    }
}

void SimulatedJob::tell(Node& node, core::AgentEvent event, Duration delay) {
    after(delay, [this, &node, told = std::move(event)] {
        if (node.is_lost) {
            return;
        }
        for (const core::AgentEffect& effect : node.agent.step(told, now_)) {
            std::visit([this, &node](const auto& one) { this->perform(node, one); }, effect);
        }
    });
}

void SimulatedJob::tell_coordinator(core::CoordinatorEvent event, Duration delay) {
    after(delay, [this, told = std::move(event)] {
        for (const core::CoordinatorEffect& effect : coordinator_.step(told, now_)) {
            if (const auto* sent = std::get_if<core::SendTo>(&effect)) {
                deliver(*sent);
            }
        }
    });
}

void SimulatedJob::deliver(const core::SendTo& sent) {
    if (std::holds_alternative<wire::Stop>(sent.message) && !std::exchange(is_stopped_, true)) {
        note("the coordinator stops the round");
    }
    Node& node = *std::ranges::find(nodes_, sent.peer, &Node::peer);
    tell(node, core::FromCoordinator{sent.message}, node.delays.messages);
}

void SimulatedJob::begin_fault() {
    for (Worker& worker : workers_) {
        react(worker, worker.plan->on_fault, {});
        react(worker, worker.plan->on_timeout, worker.plan->times_out_after);
        if (round_.fault == Fault::kResetNetwork) {
            react(worker, worker.plan->on_lost_peer, worker.plan->notices_after);
        } else if (round_.fault == Fault::kLostNode && worker.rank == round_.culprit) {
            lose(node_of(worker));
        }
    }
    for (Node& node : nodes_) {
        watch_silence(node);
    }
}

void SimulatedJob::lose(Node& node) {
    node.is_lost = true;
    for (int local_rank = 0; local_rank < round_.ranks_per_node; ++local_rank) {
        worker_of(node, local_rank).is_alive = false;
        disconnect(worker_of(node, local_rank));
    }
    after(round_.loss_noticed_after, [this, &node] {
        note("the coordinator loses " + node_name(node.index));
        worker_of(node, *round_.culprit % round_.ranks_per_node).evidence.ended_at = now_;
        tell_coordinator(core::PeerGone{node.peer(), "connection reset"});
    });
}

void SimulatedJob::watch_silence(Node& node) {
    if (round_.hang_timeout == Duration::zero() || is_stopped_) {
        return;
    }
    if (now_ - node.wrote_at >= round_.hang_timeout) {
        outcome_.was_silent = true;
        tell(node, core::WorkersSilent{now_ - node.wrote_at});
    }
    after(10s, [this, &node] { watch_silence(node); });
}

// ---- workers ----------------------------------------------------------------------------------------------------

void SimulatedJob::follow(Worker& worker, const Script& script) {
    for (const Action& action : script) {
        worker.script = &script;
        after(action.after, [this, &worker, &script, &action] {
            if (worker.is_alive && worker.script == &script) {
                act(worker, action);
            }
        });
    }
}

void SimulatedJob::react(Worker& worker, const Script& script, Duration delay) {
    after(delay, [this, &worker, &script] {
        if (worker.script == &worker.plan->training) {
            follow(worker, script);
        }
    });
}

void SimulatedJob::act(Worker& worker, const Action& action) {
    switch (action.kind) {
        case Action::Kind::kMove:
            worker.place = action.place;
            return;
        case Action::Kind::kDisconnect:
            return disconnect(worker);
        case Action::Kind::kExit:
        case Action::Kind::kDie:
            return end(worker, action.kind == Action::Kind::kDie, action.status);
        default:
            return write(worker, action);
    }
}

void SimulatedJob::write(Worker& worker, const Action& action) {
    using enum Action::Kind;
    const Action::Kind stream =
        action.kind == kStdout && round_.standard_out == Stdout::kWithStderr ? kStderr : action.kind;
    if (stream == kStdout && round_.standard_out == Stdout::kUnseen) {
        return;
    }
    const auto lines = static_cast<std::size_t>(std::ranges::count(action.text, '\n'));
    if (now_ > kFaultAt - 1s || lines > 2) {
        note(worker, (stream == kStderr   ? "stderr"
                      : stream == kStdout ? "stdout"
                                          : "error file") +
                         abridged(action.text));
    }
    worker.watched.on_written(stream, action.text, now_);
    node_of(worker).wrote_at = std::max(now_, kFaultAt);
    if (!worker.is_stopped) {
        Evidence& evidence = worker.evidence;
        evidence.lines_after_reason += evidence.said.contains(Meaning::kReason) ? lines : 0;
        evidence.said.try_emplace(action.meaning, now_);
        evidence.has_error_file |= stream == kErrorFile;
    }
}

void SimulatedJob::disconnect(Worker& worker) {
    if (!std::exchange(worker.is_connected, false)) {
        return;
    }
    for (Worker& peer : workers_) {
        if (round_.fault != Fault::kStalledNetwork || &node_of(peer) == &node_of(worker)) {
            react(peer, peer.plan->on_lost_peer, peer.plan->notices_after);
        }
    }
}

void SimulatedJob::end(Worker& worker, bool signalled, int status) {
    worker.is_alive = false;
    disconnect(worker);
    const Duration teardown = worker.plan->teardown;
    note(worker, (signalled ? "dies of " + signal_name(status) : "exits with " + std::to_string(status)) +
                     ", which takes " + std::to_string(teardown / 1ms) + " ms");
    core::WorkerEnded ended;
    ended.local_rank = worker.rank % round_.ranks_per_node;
    ended.signalled = signalled;
    ended.status = status;
    ended.stopped = worker.is_stopped;
    if (!worker.is_stopped) {
        worker.evidence.ended_at = now_;
        worker.evidence.status = status;
    }
    if (!worker.is_stopped && status != 0) {
        ended.out_of_memory = round_.fault == Fault::kOutOfMemory && status != SIGABRT &&
                              round_.node_of(worker.rank) == round_.node_of(*round_.culprit);
        // ExitWatch looks at /proc in a fixed rhythm, and so misses a short teardown.
        const Duration since_look = (now_ - kStart + 130ms * node_of(worker).index) % run::ExitWatch::kLookPause;
        const Duration seen_dying = teardown - (run::ExitWatch::kLookPause - since_look);
        if (seen_dying > Duration::zero()) {
            const bool is_sudden = signalled && status != SIGABRT;
            ended.dying = seen_dying + (is_sudden ? std::min<Duration>(seen_dying, run::ExitWatch::kLookPause) : 0s);
        }
    }
    after(teardown, [this, &worker, ended]() mutable {
        worker.watched.add_last_output(ended, now_);
        tell(node_of(worker), std::move(ended));
    });
}

// ---- effects of agents ------------------------------------------------------------------------------------------

void SimulatedJob::perform(Node& node, const core::LookAtWorker& effect) {
    tell(node, core::WorkerSeen{effect.local_rank, "python3", false, !worker_of(node, effect.local_rank).is_alive});
}

void SimulatedJob::perform(Node& node, const core::StartWorkers& effect) {
    for (int local_rank = 0; local_rank < round_.ranks_per_node; ++local_rank) {
        tell(node, core::WorkerStarted{local_rank, 1000 + effect.assignment.base_rank + local_rank});
    }
}

void SimulatedJob::perform(Node& node, const core::SignalWorkers& effect) {
    for (const int local_rank : effect.local_ranks) {
        Worker& worker = worker_of(node, local_rank);
        if (!worker.is_alive) {
            continue;
        }
        const bool was_stopped = std::exchange(worker.is_stopped, true);
        if (effect.signal == SIGKILL) {
            end(worker, true, SIGKILL);
        } else if (!was_stopped) {
            const bool is_in_main = worker.place != Place::kAfterMain;
            note(worker, is_in_main ? "is signalled in its main program" : "is signalled after its main program");
            worker.evidence.has_left_main = !is_in_main && worker.plan->has_readable_stack;
            worker.watched.before_sigterm(worker.plan->has_readable_stack ? std::optional(is_in_main) : std::nullopt,
                                          now_);
            follow(worker, worker.plan->on_sigterm);
        }
    }
}

void SimulatedJob::perform(Node& node, const core::TakeTraces& /*effect*/) {
    core::WorkersHung answer;
    std::vector<int> behind;
    for (int local_rank = 0; local_rank < round_.ranks_per_node; ++local_rank) {
        Worker& worker = worker_of(node, local_rank);
        if (!worker.is_alive) {
            continue;
        }
        const wire::Stack stack = stack_in(worker.place, worker.plan->has_readable_stack);
        note(worker, "is found " + wire::stack_text(stack));
        core::merge(answer.traces, {{worker.rank}, stack});
        if (stack.frames.back().is_python()) {
            worker.evidence.stack = worker.place;
        }
        if (worker.is_connected && (worker.plan->is_behind || worker.place == Place::kSaving)) {
            behind.push_back(worker.rank);
            worker.evidence.is_behind = round_.has_nccl_counters;
        }
    }
    if (round_.has_nccl_counters && !answer.traces.empty()) {
        const bool are_all_equal = std::ranges::all_of(workers_, [](const Worker& worker) {
            return worker.is_connected && !worker.plan->is_behind && worker.place != Place::kSaving;
        });
        note("NCCL finds " + std::to_string(behind.size()) + " behind on " + node_name(node.index));
        core::merge(answer.traces, nccl_counters(std::move(behind), are_all_equal));
    }
    tell(node, std::move(answer), node.delays.stacks);
}

void SimulatedJob::perform(Node& node, const core::CheckHardware& /*effect*/) {
    core::HardwareChecked checked;
    if (round_.fault == Fault::kBrokenGpu && now_ >= kFaultAt && node.index == round_.node_of(*round_.culprit)) {
        checked.fault = {"its GPU is lost", true, *round_.culprit % round_.ranks_per_node};
    }
    tell(node, checked);
}

}  // namespace

std::string node_name(int node) {
    return "n" + std::to_string(node);
}

Outcome play(const Round& round) {
    return SimulatedJob(round).run();
}

}  // namespace ddl::sim::blame
