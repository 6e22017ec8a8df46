// Follows the processes of this node that have finished a training, until they have ended well.
//
// A program saves its results after finish(), and a wrapper script may hide that it has crashed in doing so. So the
// job's success does not show that the results are safe. A process has ended well if it says so at the end of its exit,
// or if it is a worker and exits with 0. SeriesTable owns this class, which does no I/O.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "core/agent/agent_events.hpp"
#include "core/snapshots/series_request.hpp"

namespace ddl::core {

class Finishers {
public:
    void on_request(const SeriesRequest& request);
    void on_worker_started(const WorkerStarted& started);
    // When the node's last worker has ended, returns the trainings that a process has finished without ending well.
    [[nodiscard]] std::set<SeriesKey> on_worker_ended(const WorkerEnded& ended);

private:
    void on_request_without_pid(const SeriesRequest& request);

    // The training that each process has finished last, by its pid.
    std::map<int, SeriesKey> awaited_;
    // A process outside the agent's pid namespace, as behind `docker run`, has no pid. Each finish is an entry here.
    std::vector<SeriesKey> awaited_without_pid_;
    std::size_t good_ends_without_pid_ = 0;
    // The pids of the workers that run, by local rank.
    std::map<int, int> workers_;
};

}  // namespace ddl::core
