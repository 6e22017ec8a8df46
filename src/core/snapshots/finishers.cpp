#include "core/snapshots/finishers.hpp"

#include <utility>

namespace ddl::core {

// A process that takes snapshots of another training is past its earlier final save. And whoever resumes a finished
// training has to finish it again, so the processes that have finished it before no longer matter.
void Finishers::on_request(const SeriesRequest& request) {
    const SeriesRequest::Action& action = request.action;
    if (std::holds_alternative<request::List>(action)) {
        std::erase_if(awaited_, [&request](const auto& entry) { return entry.second == request.series; });
    } else if (request.sender == 0) {
        on_request_without_pid(request);
    } else if (std::holds_alternative<request::Finish>(action)) {
        awaited_[request.sender] = request.series;
    } else if (std::holds_alternative<request::EndedWell>(action) || std::holds_alternative<request::Commit>(action)) {
        awaited_.erase(request.sender);
    }
}

// These processes cannot be told apart, so their trainings are safe only once there is a good end for every finish.
void Finishers::on_request_without_pid(const SeriesRequest& request) {
    if (std::holds_alternative<request::Finish>(request.action)) {
        awaited_without_pid_.push_back(request.series);
    } else if (std::holds_alternative<request::EndedWell>(request.action) &&
               ++good_ends_without_pid_ >= awaited_without_pid_.size()) {
        awaited_without_pid_.clear();
        good_ends_without_pid_ = 0;
    }
}

void Finishers::on_worker_started(const WorkerStarted& started) {
    workers_[started.local_rank] = started.pid;
}

std::set<SeriesKey> Finishers::on_worker_ended(const WorkerEnded& ended) {
    const auto worker = workers_.find(ended.local_rank);
    if (ended.lingers || worker == workers_.end()) {
        return {};
    }
    if (!ended.signalled && ended.status == 0 && !ended.stopped) {
        awaited_.erase(worker->second);
    }
    workers_.erase(worker);
    std::set<SeriesKey> unsafe;
    if (workers_.empty()) {
        unsafe.insert(awaited_without_pid_.begin(), awaited_without_pid_.end());
        awaited_without_pid_.clear();
        good_ends_without_pid_ = 0;
        for (const auto& [pid, series] : std::exchange(awaited_, {})) {
            unsafe.insert(series);
        }
    }
    return unsafe;
}

}  // namespace ddl::core
