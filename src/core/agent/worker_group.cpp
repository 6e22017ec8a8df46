#include "core/agent/worker_group.hpp"

#include <algorithm>
#include <utility>

namespace ddl::core {

WorkerGroup::Worker* WorkerGroup::find(int local_rank) {
    const auto index = static_cast<std::size_t>(local_rank);
    return local_rank >= 0 && index < workers_.size() ? &workers_[index] : nullptr;
}

const WorkerGroup::Worker* WorkerGroup::find(int local_rank) const {
    const auto index = static_cast<std::size_t>(local_rank);
    return local_rank >= 0 && index < workers_.size() ? &workers_[index] : nullptr;
}

void WorkerGroup::started(int local_rank, int pid) {
    if (Worker* worker = find(local_rank); worker != nullptr && worker->state == State::kNotStarted) {
        *worker = {State::kRunning, pid};
    }
}

void WorkerGroup::registered(int local_rank, bool stays) {
    if (Worker* worker = find(local_rank); worker != nullptr && worker->state == State::kRunning) {
        worker->stays = stays;
    }
}

void WorkerGroup::released(int local_rank) {
    if (Worker* worker = find(local_rank); worker != nullptr && worker->state == State::kRunning && worker->stays) {
        worker->released = true;
    }
}

void WorkerGroup::begin_round() {
    for (Worker& worker : workers_) {
        if (worker.state == State::kRunning && worker.released) {
            worker.released = false;
            ++worker.earlier_rounds;
        } else {
            worker = Worker{};
        }
    }
}

void WorkerGroup::forget_rounds(int source) {
    for (Worker& worker : workers_) {
        worker.earlier_rounds = &worker == find(source) ? worker.earlier_rounds : 0;
    }
}

WorkerGroup::State WorkerGroup::ended(int local_rank, bool success, bool stopped) {
    Worker* worker = find(local_rank);
    if (worker == nullptr) {
        return State::kNotStarted;
    }
    if (worker->state == State::kRunning) {
        worker->state = stopped ? State::kStopped : success ? State::kSucceeded : State::kFailed;
    }
    return worker->state;
}

WorkerGroup::State WorkerGroup::start_failed(int local_rank) {
    Worker* worker = find(local_rank);
    if (worker == nullptr) {
        return State::kNotStarted;
    }
    if (worker->state == State::kNotStarted) {
        worker->state = State::kFailed;
    }
    return worker->state;
}

WorkerGroup::State WorkerGroup::state(int local_rank) const {
    const Worker* worker = find(local_rank);
    return worker == nullptr ? State::kNotStarted : worker->state;
}

int WorkerGroup::pid(int local_rank) const {
    const Worker* worker = find(local_rank);
    return worker == nullptr ? 0 : worker->pid;
}

template <class Condition>
std::vector<int> WorkerGroup::those(Condition condition) const {
    std::vector<int> ranks;
    for (std::size_t i = 0; i < workers_.size(); ++i) {
        if (workers_[i].state == State::kRunning && condition(workers_[i])) {
            ranks.push_back(static_cast<int>(i));
        }
    }
    return ranks;
}

std::vector<int> WorkerGroup::running() const {
    return those([](const Worker& /*worker*/) { return true; });
}

std::vector<int> WorkerGroup::working() const {
    return those([](const Worker& worker) { return !worker.released; });
}

std::vector<int> WorkerGroup::staying() const {
    return those([](const Worker& worker) { return worker.stays && !worker.released; });
}

std::vector<int> WorkerGroup::released() const {
    std::vector<int> ranks = those([](const Worker& worker) { return worker.released; });
    std::ranges::sort(ranks, {}, [this](int rank) { return std::pair(-find(rank)->earlier_rounds, rank); });
    return ranks;
}

int WorkerGroup::most_rounds_of_released() const {
    const std::vector<int> ranks = released();
    return ranks.empty() ? 0 : find(ranks.front())->earlier_rounds;
}

bool WorkerGroup::any_running() const {
    return !running().empty();
}

bool WorkerGroup::any_working() const {
    return !working().empty();
}

bool WorkerGroup::any_not_started() const {
    return std::any_of(workers_.begin(), workers_.end(), [](const Worker& w) { return w.state == State::kNotStarted; });
}

bool WorkerGroup::all_succeeded() const {
    return succeeded() == static_cast<int>(workers_.size());
}

int WorkerGroup::succeeded() const {
    return static_cast<int>(
        std::count_if(workers_.begin(), workers_.end(), [](const Worker& w) { return w.state == State::kSucceeded; }));
}

}  // namespace ddl::core
