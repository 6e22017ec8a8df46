// The workers of the simulated world, and what must hold when they start.

#include <algorithm>
#include <csignal>

#include "base/text.hpp"
#include "sim/network_world.hpp"

namespace ddl::sim {
namespace {

using std::chrono::milliseconds;

constexpr auto kKillTakes = milliseconds(2);
// From a new round's first worker until the last of an older one must be dead: what is under way arrives, KILL works.
constexpr auto kOverlapAllowed = milliseconds(250);

constexpr Duration kToldToEnd = std::chrono::seconds(4);

}  // namespace

void World::perform(int slot, const core::StartWorkers& effect) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    const wire::Assignment& round = effect.assignment;
    say(slot, "starts ranks from " + std::to_string(round.base_rank) + " of " + std::to_string(round.world_size) +
                  " in round " + std::to_string(round.generation.number()));
    if (works(slot)) {
        violate(host_name(slot) + " starts workers while others still run");
    }
    if (process.workers_paused) {
        violate(host_name(slot) + " starts workers during a pause");
    }
    check_round(slot, round);
    process.in_final_round = round.config.is_final;
    process.generation = round.generation;
    process.life = rounds_[round.generation].life;
    process.workers.resize(2);
    for (int local = 0; local < 2; ++local) {
        Worker& worker = process.workers[static_cast<std::size_t>(local)];
        const bool kept = std::find(effect.kept.begin(), effect.kept.end(), local) != effect.kept.end();
        if (kept ? !worker.released : worker.running && worker.released) {
            violate(host_name(slot) +
                    (kept ? " keeps a worker that has not left" : " starts a worker beside one that stays"));
        }
        worker = Worker{!kept || worker.running, false, false, false};  // its end may be still to be heard of
    }
    at(now_ + kOverlapAllowed + (settings_.stays ? core::kOrphanReleaseLimit : Duration::zero()),
       [this, slot, generation = round.generation] { check_one_world(slot, generation, kToldToEnd); });
    for (int local = 0; local < 2; ++local) {
        const bool kept = std::find(effect.kept.begin(), effect.kept.end(), local) != effect.kept.end();
        at(now_, [this, slot, local, kept, incarnation = process.incarnation] {
            if (!kept) {
                deliver(slot, incarnation, core::AgentEvent(core::WorkerStarted{local, 1000 + local}));
            }
            if (!kept && settings_.stays && below(4) != 0) {
                deliver(slot, incarnation, core::AgentEvent(core::WorkerRegistered{local, true}));
            }
        });
    }
    if (is_stop_confirmed_.value_or(false)) {
        violate(host_name(slot) + " starts workers after `stop` has reported success");
    }
    if (settings_.resumes_after && round.base_rank == 0) {
        at(now_ + *settings_.resumes_after,
           [this, slot, generation = round.generation] { resume_training(slot, generation); });
    }
    if (finishing_) {
        finish_workers();
    }
}

// Who knows to which job a round belongs: its coordinator, or if that one was started anew, a node of an earlier round.
const World::Process* World::heir_of_the_job(const wire::RoundConfig& round) const {
    for (const wire::Contact& voter : round.voters) {
        for (const Process& process : processes_) {
            if (process.incarnation == voter.incarnation && process.generation.counter > 0) {
                return &process;
            }
        }
    }
    return nullptr;
}

// A coordinator that was started anew stands for votes that others may have: its own, if it has handed that over and
// cannot reach its successor, or those of hosts that are back, if a spare has coordinated since.
bool World::stands_in_vain(const std::string& opener, bool all_are_here) const {
    const auto anew = std::find_if(processes_.begin(), processes_.end(), [&](const Process& process) {
        return process.incarnation == opener && process.generation.counter == 0;
    });
    return anew != processes_.end() && (all_are_here || (anew->retired_before && !blocked_.empty()));
}

// Another job may begin between two assignments of one round, which is then among the earlier rounds.
World::Round& World::round_of(Generation generation, const std::string& opener) {
    const auto earlier = earlier_rounds_.find(generation);
    if (earlier != earlier_rounds_.end() && earlier->second.opener == opener && !rounds_.contains(generation)) {
        rounds_.insert(earlier_rounds_.extract(earlier));
    }
    return rounds_[generation];
}

void World::check_round(int slot, const wire::Assignment& assignment) {
    const std::string opener = assignment.config.voters.empty() ? processes_.front().incarnation
                                                                : assignment.config.voters.front().incarnation;
    const auto known = rounds_.find(assignment.generation);
    const bool another = known != rounds_.end() && known->second.opener != opener;
    const auto lives = [this](const std::string& incarnation) {
        return std::any_of(processes_.begin(), processes_.end(),
                           [&](const Process& process) { return process.node && process.incarnation == incarnation; });
    };
    // The job has ended, or nobody who is left knows of its last rounds: another one begins. An owner of the endpoint
    // that has heard of the former one (its term is not 0) needs all nodes that a job may have.
    const Term term = assignment.generation.term;
    const bool all_are_here = assignment.group_world_size == settings_.max_nodes;
    const bool from_nothing = assignment.generation.counter == 1 && (term == 0 || all_are_here);
    const bool begins_anew = from_nothing || !settings_.takeover || stands_in_vain(opener, all_are_here);
    const Process* heir = heir_of_the_job(assignment.config);
    const bool other_job = heir != nullptr && another && heir->life != known->second.life;
    if (another && !begins_anew && !other_job && lives(known->second.opener)) {
        violate("two coordinators opened round " + std::to_string(assignment.generation.number()));
    }
    const bool goes_back =
        known == rounds_.end() && !rounds_.empty() && (from_nothing || assignment.generation < rounds_.rbegin()->first);
    const bool new_life = another || (begins_anew && goes_back);
    if (new_life) {
        rounds_.merge(earlier_rounds_);  // of two rounds with the same generation, the later one is kept
        earlier_rounds_ = std::exchange(rounds_, {});
        ++life_;
        if (begins_anew || other_job) {
            begun_anew_.insert(life_);
        }
    }
    Round& round = round_of(assignment.generation, opener);
    if (round.ranks.empty()) {
        round.world_size = assignment.world_size;
        round.opener = opener;
        round.generation = assignment.generation;
        round.life = new_life || heir == nullptr ? life_ : heir->life;
        round.restart_count = assignment.restart_count;
        for (const wire::Contact& voter : assignment.config.voters) {
            round.voters.push_back(voter.incarnation);
        }
    }
    for (int rank = assignment.base_rank; rank < assignment.base_rank + 2; ++rank) {
        if (rank < 0 || rank >= assignment.world_size || !round.ranks.insert(rank).second) {
            violate("rank " + std::to_string(rank) + " of round " + std::to_string(assignment.generation.number()) +
                    " was given twice or does not exist");
        }
    }
    if (assignment.world_size != round.world_size) {
        violate("two world sizes in round " + std::to_string(assignment.generation.number()));
    }
    int& told = processes_[static_cast<std::size_t>(slot)].restarts;
    if (assignment.restart_count > settings_.max_restarts || assignment.restart_count != round.restart_count ||
        assignment.restart_count < told) {
        violate("round " + std::to_string(assignment.generation.number()) + " is restart " +
                std::to_string(assignment.restart_count) + " of " + std::to_string(settings_.max_restarts) + ", but " +
                host_name(slot) + " knows of " + std::to_string(told));
    }
    told = assignment.restart_count;
    for (const auto& [other, round_of_other] : rounds_) {
        const bool same_order =
            (other.term < assignment.generation.term) == (other.counter < assignment.generation.counter);
        const bool same_term = other.term == assignment.generation.term;
        // Whoever opened a round that nobody else ever heard of took the knowledge of it into the grave.
        const bool same_job = round_of_other.life == round.life;
        if (other != assignment.generation && same_job && !same_term && !same_order && settings_.takeover &&
            lives(round_of_other.opener)) {
            violate(host_name(slot) + " begins round " + std::to_string(assignment.generation.number()) +
                    ", but round " + std::to_string(other.number()) +
                    " had begun: two coordinators went on from the same round");
        }
    }
}

// A node that has heard nothing that grants it time runs no workers when its lease is over.
void World::check_leases() {
    for (int slot = 0; slot < settings_.slots; ++slot) {
        const Process& process = processes_[static_cast<std::size_t>(slot)];
        const Instant until = std::max(process.leased_at + settings_.lease, process.resumed_at) + kOverlapAllowed;
        if (now_ > until && runs_unharmed(process) && !process.node->coordinates() && !process.in_final_round) {
            violate(host_name(slot) + " runs workers past its lease");
        }
    }
}

bool World::runs_unharmed(const Process& process) const {
    return process.node && !process.paused && !process.workers_paused &&
           std::any_of(process.workers.begin(), process.workers.end(),
                       [](const Worker& worker) { return worker.running && !worker.killed && !worker.released; });
}

// A moment after a round has begun somewhere, nobody who is not paused runs workers of another round, unless that is a
// later one and this round's workers are gone again.
void World::check_one_world(int slot, Generation generation, Duration again_in) {
    const Process& starter = processes_[static_cast<std::size_t>(slot)];
    if (!runs_unharmed(starter) || starter.generation != generation) {
        return;
    }
    for (int other = 0; other < settings_.slots; ++other) {
        const Process& process = processes_[static_cast<std::size_t>(other)];
        if (runs_unharmed(process) &&
            std::pair(process.life, process.generation) < std::pair(starter.life, generation) &&
            now_ >= process.resumed_at + kOverlapAllowed) {
            // A job begun anew while the old one's coordinator could not be heard: it is told to end, once it can be.
            // Whoever has coordinated it since changes nothing. They hear of each other at the endpoints.
            const bool anew =
                (process.generation.term == 0 && process.life > 0) ||
                (starter.generation.term == 0 && starter.life > 0) ||
                (process.life != starter.life && begun_anew_.count(std::max(process.life, starter.life)) > 0);
            const bool apart = !blocked_.empty() || !anybody_at_an_endpoint();
            if (anew && (apart || again_in > Duration::zero())) {
                const Duration later = apart ? again_in : Duration::zero();
                at(now_ + kToldToEnd, [this, slot, generation, later] { check_one_world(slot, generation, later); });
                continue;
            }
            violate(host_name(other) + " still runs workers of round " + std::to_string(process.generation.number()) +
                    " while " + host_name(slot) + " runs round " + std::to_string(generation.number()));
        }
    }
}

void World::perform(int slot, const core::TakeTraces& /*effect*/) {
    deliver(slot, processes_[static_cast<std::size_t>(slot)].incarnation, core::AgentEvent(core::WorkersHung{}));
}

// Most leave the round within moments, some need longer than they have, some never do.
void World::perform(int slot, const core::BreakRound& effect) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    for (const int local : effect.local_ranks) {
        Worker& worker = process.workers.at(static_cast<std::size_t>(local));
        worker.stopped = true;
        ++workers_stopped_;
        workers_stopped_unsaved_ += worker.has_saved ? 0 : 1;
        const int kind = below(10);
        if (kind == 0) {
            continue;
        }
        at(now_ + milliseconds(kind == 1 ? below(4000) : below(40)),
           [this, slot, local, generation = process.generation, incarnation = process.incarnation] {
               Process& same = processes_[static_cast<std::size_t>(slot)];
               if (!same.node || same.incarnation != incarnation || same.generation != generation) {
                   return;
               }
               Worker& leaving = same.workers.at(static_cast<std::size_t>(local));
               if (leaving.running && !leaving.killed) {
                   leaving.released = true;
                   deliver(slot, incarnation, core::AgentEvent(core::WorkerReleased{local, generation.number()}));
               }
           });
    }
}

// These workers accept the first step that is proposed. unit/core/step_agreement_random_test has some that do not.
void World::perform(int slot, const core::OrderSteps& effect) {
    const Process& process = processes_[static_cast<std::size_t>(slot)];
    const wire::StepOrder& order = effect.order;
    if (order.action == wire::StepAction::kAsk || order.action == wire::StepAction::kPropose) {
        const wire::StepReport report{order.generation, order.number, settings_.saves, 0, settings_.saves};
        at(now_, [this, slot, report, incarnation = process.incarnation] {
            deliver(slot, incarnation, core::AgentEvent(core::StepsHeard{report}));
        });
    }
    for (int local = 0; order.action == wire::StepAction::kAgree && local < std::ssize(process.workers); ++local) {
        at(now_ + milliseconds(below(1000)), [this, slot, local, order, incarnation = process.incarnation] {
            Process& same = processes_[static_cast<std::size_t>(slot)];
            if (same.node && same.incarnation == incarnation && same.generation == order.generation) {
                same.workers.at(static_cast<std::size_t>(local)).has_saved = true;
                deliver(slot, incarnation, core::AgentEvent(core::WorkerPassedStep{local, order.generation.number()}));
            }
        });
    }
}

void World::perform(int slot, const core::SignalWorkers& effect) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    for (const int local : effect.local_ranks) {
        Worker& worker = process.workers.at(static_cast<std::size_t>(local));
        worker.stopped = true;
        ++workers_stopped_;
        workers_stopped_unsaved_ += worker.has_saved ? 0 : 1;
        const bool kill = effect.signal == SIGKILL;
        worker.killed = worker.killed || kill;
        if (worker.running && (kill || !process.ignores_term)) {
            const Duration takes = kill ? Duration(kKillTakes) : Duration(milliseconds(below(80)));
            at(now_ + takes, [this, slot, local, signal = effect.signal, generation = process.generation,
                              incarnation = process.incarnation] {
                const Process& same = processes_[static_cast<std::size_t>(slot)];
                if (same.node && same.incarnation == incarnation && same.generation == generation) {
                    worker_ended(slot, local, true, signal);
                }
            });
        }
    }
}

// Workers that continue must not meet a later round.
void World::perform(int slot, const core::PauseWorkers& effect) {
    say(slot, effect.paused ? "pauses its workers" : "lets its workers continue");
    processes_[static_cast<std::size_t>(slot)].workers_paused = effect.paused;
    for (int other = 0; other < settings_.slots && !effect.paused; ++other) {
        at(now_ + kOverlapAllowed + (settings_.stays ? core::kOrphanReleaseLimit : Duration::zero()),
           [this, other, generation = processes_[static_cast<std::size_t>(other)].generation] {
               check_one_world(other, generation, kToldToEnd);
           });
    }
}

void World::worker_ended(int slot, int local, bool signalled, int status) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    Worker& worker = process.workers.at(static_cast<std::size_t>(local));
    if (!process.node || !worker.running) {
        return;
    }
    worker.running = false;
    core::WorkerEnded ended;
    ended.local_rank = local;
    ended.signalled = signalled;
    ended.status = status;
    when_it_runs(slot, [this, slot, ended, incarnation = process.incarnation]() mutable {
        const Process& same = processes_[static_cast<std::size_t>(slot)];
        ended.stopped = same.workers.at(static_cast<std::size_t>(ended.local_rank)).stopped;  // as it knows by then
        deliver(slot, incarnation, core::AgentEvent(std::move(ended)));
    });
}

void World::end_worker(int slot, int status) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    for (std::size_t local = 0; local < process.workers.size(); ++local) {
        if (process.workers[local].running) {
            say(slot, "loses a worker");
            worker_ended(slot, static_cast<int>(local), false, status);
            return;
        }
    }
}

void World::ignore_term(int slot, bool ignores) {
    processes_[static_cast<std::size_t>(slot)].ignores_term = ignores;
}

void World::finish_workers() {
    finishing_ = true;
    for (int slot = 0; slot < settings_.slots; ++slot) {
        finish_workers_of(slot);
    }
}

void World::finish_workers_of(int slot) {
    const Process& process = processes_[static_cast<std::size_t>(slot)];
    for (std::size_t local = 0; local < process.workers.size(); ++local) {
        at(now_ + milliseconds(100 + below(200)),
           [this, slot, local, generation = process.generation, incarnation = process.incarnation] {
               const Process& same = processes_[static_cast<std::size_t>(slot)];
               if (same.node && same.incarnation == incarnation && same.generation == generation) {
                   worker_ended(slot, static_cast<int>(local), false, 0);
               }
           });
    }
}

}  // namespace ddl::sim
