#include "sim/network_world.hpp"

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <numeric>

#include "base/text.hpp"
#include "core/rounds/restart_policy.hpp"
#include "support/messages.hpp"

namespace ddl::sim {
namespace {

using std::chrono::seconds;

constexpr std::uint16_t kEndpointPort = 29400;

}  // namespace

World::World(WorldSettings settings, std::uint64_t seed)
    : settings_(settings),
      random_(seed),
      processes_(static_cast<std::size_t>(settings.slots)),
      logging_(std::getenv("DDLAUNCH_SIM_SEED") != nullptr) {
}

// ---- time and events --------------------------------------------------------------------------------------------

void World::at(Instant when, std::function<void()> happen) {
    events_.push_back({std::max(when, now_), ++orders_, std::move(happen)});
    std::push_heap(events_.begin(), events_.end());
}

void World::run(Duration time) {
    const Instant until = now_ + time;
    while (!events_.empty() && events_.front().at <= until && violation_.empty()) {
        std::pop_heap(events_.begin(), events_.end());
        const Event event = std::move(events_.back());
        events_.pop_back();
        now_ = event.at;
        event.happen();
        check_leases();
    }
    now_ = until;
}

void World::deliver(int slot, const std::string& incarnation, const core::NodeEvent& event) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    if (process.node && process.paused) {
        process.inbox.emplace_back([this, slot, incarnation, event] { deliver(slot, incarnation, event); });
    } else if (process.node && process.incarnation == incarnation) {
        step(slot, event);
    }
}

void World::when_it_runs(int slot, std::function<void()> happen) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    if (process.node && process.paused) {
        process.inbox.push_back(std::move(happen));
    } else {
        happen();
    }
}

void World::step(int slot, const core::NodeEvent& event) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    if (take_control_message(slot, event)) {
        return;
    }
    if (const auto* said = std::get_if<core::LinkSaid>(&event)) {
        const auto* welcome = std::get_if<wire::Welcome>(&said->message);
        process.welcomed_by = welcome != nullptr ? welcome->coordinator.incarnation : process.welcomed_by;
    }
    if (process.node->coordinates()) {
        process.leased_at = now_;
    }
    for (const core::NodeEffect& effect : process.node->step(event, now_)) {
        std::visit([&](const auto& e) { perform(slot, e); }, effect);
        if (!process.node) {
            return;
        }
    }
    leave_if_done(slot);
    arm(slot);
}

void World::arm(int slot) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    const auto deadline = process.node ? process.node->next_deadline() : std::nullopt;
    if (!deadline || (process.armed && *process.armed <= std::max(*deadline, now_))) {
        return;
    }
    process.at_this_instant = *deadline <= now_ ? process.at_this_instant + 1 : 0;
    if (process.at_this_instant > 100) {
        violate(host_name(slot) + ": a deadline stays due for ever");
        return;
    }
    process.armed = std::max(*deadline, now_);
    at(*deadline, [this, slot, incarnation = process.incarnation, when = *process.armed] {
        Process& same = processes_[static_cast<std::size_t>(slot)];
        if (!same.node || same.incarnation != incarnation || same.paused) {
            return;
        }
        if (same.armed == when) {
            same.armed.reset();
        }
        const auto due = same.node->next_deadline();
        if (due && *due <= now_) {
            step(slot, core::NodeTime{});
        } else {
            arm(slot);
        }
    });
}

// ---- processes --------------------------------------------------------------------------------------------------

void World::start(int slot) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    if (process.node) {
        return;
    }
    const bool retired = process.exit_code == core::kExitStopped;
    process = Process{};
    process.retired_before = retired;
    process.incarnation = host_name(slot) + "." + std::to_string(++incarnations_);
    process.port = slot < settings_.endpoints ? kEndpointPort : static_cast<std::uint16_t>(30000 + incarnations_);
    core::NodeSettings settings;
    wire::JobConfig& terms = settings.agent.terms;
    terms = {{settings_.max_restarts},
             "of " + process.incarnation,
             false,
             settings_.min_nodes,
             settings_.max_nodes,
             "c10d",
             "digest"};
    terms.lease = settings_.lease;
    terms.interruption = settings_.interruption;
    terms.takeover = settings_.takeover;
    terms.node_failure_limit = settings_.node_failure_limit;
    settings.agent.node.name = host_name(slot);
    settings.agent.node.incarnation = process.incarnation;
    settings.agent.node.workers = 2;
    settings.agent.node.addresses = {host_name(slot)};
    settings.agent.endpoint_text = "h0:29400";
    settings.agent.join_timeout = seconds(3600);
    settings.agent.terms.rejoin_timeout = seconds(1800);
    settings.agent.restart_grace = seconds(2);
    settings.agent.teardown_timeout = seconds(10);
    settings.agent.shutdown_timeout = seconds(5);
    core::CoordinatorSettings& coordinator = settings.coordinator;
    coordinator.terms = terms;
    coordinator.endpoint_host = "h0";
    coordinator.endpoint_text = "h0:29400";
    coordinator.local_name = host_name(slot);
    coordinator.join_timeout = seconds(3600);
    coordinator.terms.last_call_timeout = seconds(3);
    coordinator.farewell_timeout = seconds(20);
    coordinator.restart_grace = seconds(2);
    coordinator.self = {host_name(slot), process.incarnation, host_name(slot), 0};
    for (int i = 0; i < settings_.endpoints; ++i) {
        settings.endpoints.push_back({host_name(i), "endpoint " + host_name(i), host_name(i), kEndpointPort});
    }
    process.node = std::make_unique<core::Node>(settings, now_);
    say(slot, "starts");
    if (settings_.takeover || slot == 0) {
        step(slot, core::PortOpened{process.port, settings_.endpoints > 1 && slot < settings_.endpoints});
    }
    if (slot == 0) {
        step(slot, core::OwnsEndpoint{});
    } else {
        dial(slot, "", std::nullopt);
    }
}

void World::kill(int slot) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    if (!process.node) {
        return;
    }
    say(slot, "is killed");
    process.node.reset();
    process.workers.clear();  // the guard's work
    lose_all_connections(slot);
}

void World::pause(int slot) {
    processes_[static_cast<std::size_t>(slot)].paused = true;
    say(slot, "is paused");
}

void World::resume(int slot) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    if (!std::exchange(process.paused, false) || !process.node) {
        return;
    }
    say(slot, "goes on");
    process.resumed_at = now_;
    process.armed.reset();
    const auto due = process.node->next_deadline();
    if (due && *due <= now_ && below(2) == 0) {  // the timer and what has arrived are ready at once, in any order
        step(slot, core::NodeTime{});
    }
    for (const auto& happen : std::exchange(process.inbox, {})) {
        happen();
    }
    arm(slot);
}

void World::terminate(int slot) {
    say(slot, "gets SIGTERM");
    processes_[static_cast<std::size_t>(slot)].is_signalled = true;
    deliver(slot, processes_[static_cast<std::size_t>(slot)].incarnation,
            core::AgentEvent(core::SignalCame{SIGTERM, settings_.saves && works(slot)}));
}

void World::restart(int slot) {
    say(slot, "is asked to restart the workers");
    deliver(slot, processes_[static_cast<std::size_t>(slot)].incarnation, core::RestartRequested{"as requested"});
}

void World::leave_if_done(int slot) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    if (!process.finished || (process.node->coordinates() && !process.may_leave)) {
        return;
    }
    say(slot, "exits with " + std::to_string(*process.exit_code));
    process.node.reset();
    process.workers.clear();
    lose_all_connections(slot);
}

bool World::alive(int slot) const {
    const Process& process = processes_[static_cast<std::size_t>(slot)];
    return process.node != nullptr && !process.finished;
}

bool World::paused(int slot) const {
    return processes_[static_cast<std::size_t>(slot)].paused;
}

bool World::works(int slot) const {
    const auto& workers = processes_[static_cast<std::size_t>(slot)].workers;
    return std::any_of(workers.begin(), workers.end(),
                       [](const Worker& worker) { return worker.running && !worker.released; });
}

bool World::has_paused_workers(int slot) const {
    return works(slot) && processes_[static_cast<std::size_t>(slot)].workers_paused;
}

bool World::took_part(int slot) const {
    const auto& workers = processes_[static_cast<std::size_t>(slot)].workers;
    return std::any_of(workers.begin(), workers.end(), [](const Worker& worker) { return !worker.stopped; });
}

int World::running_nodes() const {
    std::vector<int> all(processes_.size());
    std::iota(all.begin(), all.end(), 0);
    return running_nodes(all);
}

int World::running_nodes(const std::vector<int>& among) const {
    std::map<Generation, int> nodes;
    int most = 0;
    for (const int slot : among) {
        if (works(slot)) {
            most = std::max(most, ++nodes[processes_[static_cast<std::size_t>(slot)].generation]);
        }
    }
    return most;
}

bool World::anybody_at_an_endpoint() const {
    return std::any_of(processes_.begin(), processes_.begin() + settings_.endpoints,
                       [](const Process& process) { return process.node && !process.paused; });
}

// Of two that are run by as many nodes the later: a node that is paused keeps the other's workers.
const World::Round& World::running_round() const {
    static const Round kNone;
    std::map<Generation, int> nodes;
    for (int slot = 0; slot < settings_.slots; ++slot) {
        nodes[processes_[static_cast<std::size_t>(slot)].generation] += works(slot) ? 1 : 0;
    }
    const auto most = std::max_element(nodes.rbegin(), nodes.rend(),
                                       [](const auto& a, const auto& b) { return a.second < b.second; });
    if (const auto found = rounds_.find(most->first); found != rounds_.end()) {
        return found->second;
    }
    const auto earlier = earlier_rounds_.find(most->first);
    return earlier == earlier_rounds_.end() ? kNone : earlier->second;
}

bool World::have_quorum(const std::vector<int>& among) const {
    const auto here = [&](const std::string& incarnation) {
        return std::any_of(among.begin(), among.end(), [&](int slot) {
            return processes_[static_cast<std::size_t>(slot)].incarnation == incarnation;
        });
    };
    const Round& round = running_round();
    std::vector<std::string> voters = round.voters;
    if (const auto revised = revised_.find(round.opener);
        revised != revised_.end() && revised->second.generation == round.generation) {
        voters.clear();
        for (const wire::Contact& voter : revised->second.voters) {
            voters.push_back(voter.incarnation);
        }
    }
    if (voters.empty()) {
        return here(processes_.front().incarnation);  // without takeover only the endpoint's owner coordinates
    }
    const auto count = 2 * std::count_if(voters.begin(), voters.end(), here);
    const auto all = static_cast<std::ptrdiff_t>(voters.size());
    return here(voters.front()) ? count >= all : count > all;
}

bool World::every_rank_runs() const {
    const Round& last = running_round();
    return static_cast<int>(last.ranks.size()) == last.world_size;
}

int World::restart_count() const {
    return running_round().restart_count;
}

std::optional<int> World::coordinator() const {
    for (int slot = 0; slot < settings_.slots; ++slot) {
        const Process& process = processes_[static_cast<std::size_t>(slot)];
        if (process.node && process.node->coordinates()) {
            return slot;
        }
    }
    return std::nullopt;
}

int World::coordinators() const {
    return static_cast<int>(std::count_if(processes_.begin(), processes_.end(), [](const Process& process) {
        return process.node && process.node->coordinates();
    }));
}

std::optional<int> World::exit_code(int slot) const {
    return processes_[static_cast<std::size_t>(slot)].exit_code;
}

// ---- effects of a node ------------------------------------------------------------------------------------------

void World::perform(int slot, const core::PrepareStore& /*effect*/) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    const auto port = static_cast<std::uint16_t>(40000 + 100 * slot + ++process.stores % 100);
    at(now_, [this, slot, incarnation = process.incarnation, port] {
        deliver(slot, incarnation, core::AgentEvent(core::StorePrepared{port}));
    });
}

void World::perform(int slot, const core::LookAtWorker& effect) {
    const std::string incarnation = processes_[static_cast<std::size_t>(slot)].incarnation;
    at(now_, [this, slot, incarnation, rank = effect.local_rank] {
        deliver(slot, incarnation, core::AgentEvent(core::WorkerSeen{rank, "train, state D in nfs_wait"}));
    });
}

void World::perform(int /*slot*/, const core::LookForSaves& /*effect*/) {
}

void World::perform(int /*slot*/, const core::WriteSnapshots& /*effect*/) {
}

void World::perform(int /*slot*/, const core::LookAtStore& /*effect*/) {
}

void World::perform(int slot, const core::SweepFamilies& /*effect*/) {
    const std::string incarnation = processes_[static_cast<std::size_t>(slot)].incarnation;
    at(now_, [this, slot, incarnation] { deliver(slot, incarnation, core::AgentEvent(core::Swept{0, true, ""})); });
}

void World::perform(int slot, const core::Say& effect) {
    say(slot, "says: " + effect.message.line());
    for (int other = 0; other < settings_.slots; ++other) {
        const Process& named = processes_[static_cast<std::size_t>(other)];
        const bool is_lost = !named.node && named.incarnation == processes_[static_cast<std::size_t>(slot)].welcomed_by;
        if (is_lost && effect.message.line().ends_with("(" + host_name(other) + ") coordinates now")) {
            violate(host_name(slot) + " announces the coordinator that it has lost");
        }
    }
}

void World::perform(int slot, const core::Report& effect) {
    say(slot, "reports: " + effect.over.why);
    // An agent that is paused again and again never hears of its workers' end.
    const bool deaf = effect.over.why.find(messages::kUnkillable) != std::string::npos;
    if ((effect.over.exit_code == core::kExitInternal && !deaf) || effect.over.exit_code == core::kExitUsage) {
        violate(host_name(slot) + " ends with " + std::to_string(effect.over.exit_code) + ": " + effect.over.why);
    }
}

void World::perform(int slot, const core::Finish& effect) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    if (process.finished) {
        violate(host_name(slot) + " finishes twice");
    }
    if (std::any_of(process.workers.begin(), process.workers.end(), [](const Worker& w) { return w.running; })) {
        violate(host_name(slot) + " finishes while its workers run");
    }
    process.finished = true;
    process.exit_code = effect.exit_code;
}

void World::perform(int slot, const core::MayLeave& /*effect*/) {
    processes_[static_cast<std::size_t>(slot)].may_leave = true;
}

void World::say(int slot, const std::string& text) {
    if (logging_) {
        log_.push_back(decimal(ddl::seconds(now_.time_since_epoch())) + " " + host_name(slot) + " " + text);
    }
}

void World::violate(const std::string& text) {
    if (violation_.empty()) {
        violation_ = "at " + decimal(ddl::seconds(now_.time_since_epoch())) + " s: " + text;
    }
}

}  // namespace ddl::sim
