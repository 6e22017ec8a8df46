// The agent of one simulated node: what it remembers of the job, which parts it holds, and what it does to its disk.
//
// Owned by TrainingJob. The product's SeriesTable decides what is written, freed and deleted, and its JobMemory which
// notes count. The disk here finishes each job at once and never fails; snapshot_world.hpp simulates slow and failing
// disks.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>

#include "core/live/job_memory.hpp"
#include "core/snapshots/series_table.hpp"

namespace ddl::sim {

using Place = std::pair<std::string, wire::TrainingKey>;  // a training's directory and key
using Parts = std::set<wire::PartName>;

// One training's files on one disk.
struct Files {
    std::string record{};
    std::string finished_record{};
    Parts parts{};

    [[nodiscard]] bool has_record() const {
        return !record.empty() || !finished_record.empty();
    }
};
using Disk = std::map<Place, Files>;

class NodeAgent {
public:
    using TellJob = std::function<void(const wire::JobNote&)>;

    NodeAgent(Disk& disk, TellJob tell_job) : disk_(disk), tell_job_(std::move(tell_job)) {
    }

    void ask(const Place& place, core::SeriesRequest::Action action);
    void hear_from(NodeAgent& other, core::JobMemory::Sender sender);  // takes its notes and marks, if they count
    void open_round(std::uint64_t generation, std::uint64_t time);     // as the coordinator
    void begin_round(std::uint64_t generation, std::uint64_t rank);
    void on_notice();  // The job is about to be stopped, or a node to be drained.
    void on_worker_stopped();
    void end(bool has_job_succeeded);

    core::JobMemory memory;
    std::map<Place, Parts> held;
    std::set<Place> owned;

private:
    void perform(const core::SeriesEffects& effects);
    void run(const core::DiskJob& job, const Place& place);

    Disk& disk_;
    TellJob tell_job_;
    core::SeriesTable table_{{.temporary_directory = "/tmp/job"}};
};

}  // namespace ddl::sim
