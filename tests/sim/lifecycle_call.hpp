// One call of a simulated program, from its opening to its end, on all ranks at once.
//
// The decisions are the product's: Lifecycle, TrainingLead, RecordCopy and plan_resume(). OpenCall stands for the store
// and the engine, and calls them in the order of TrainingStart and OpenTraining. Each node has one rank, and
// holds no copies of other nodes' parts.
#pragma once

#include <deque>

#include "sim/lifecycle_storage.hpp"
#include "state/training/lead.hpp"
#include "state/training/lifecycle.hpp"
#include "state/training/record_copy.hpp"

namespace ddl::sim {

// Each function may throw Killed or Refused.
class OpenCall {
public:
    OpenCall(TrainingJob& job, state::ChoiceRequest request);

    [[nodiscard]] bool choose();  // false: the training has finished, so the process exits with 0
    [[nodiscard]] wire::SnapshotId resume(std::uint64_t checkpoint_step);
    void begin_snapshot();
    void commit_snapshot(const SnapshotContent& content);
    void finish();
    void leave();
    void close();
    void exit_after_leave();  // The process ends by itself, and is not killed.

    [[nodiscard]] state::Lifecycle& lifecycle() {
        return lifecycle_;
    }
    [[nodiscard]] const Place& place() const {
        return place_;
    }

private:
    [[nodiscard]] std::vector<state::StoredTraining> records_of_other_nodes(const std::string& directory);
    void own();
    [[nodiscard]] state::ResumeOffer offer_of(std::size_t host);
    [[nodiscard]] state::ResumeTask plan_resume(std::uint64_t checkpoint_step);
    void load(const state::ResumeTask& task);
    void ask_agents(const core::SeriesRequest::Action& action);  // those of all ranks
    void hold(const wire::SnapshotId& snapshot);
    [[nodiscard]] std::uint64_t name_of_mark() const;
    void put_mark(std::uint64_t step);

    TrainingJob& job_;
    std::deque<SimulatedStorage> storages_;  // by rank
    state::Lifecycle lifecycle_;
    std::optional<state::TrainingLead> lead_;
    std::vector<state::RecordCopy> record_copies_;
    Place place_;
    wire::SeriesId series_{};
    bool are_disks_known_to_differ_ = false;
    wire::SnapshotId next_;
    // The ranks know these snapshots to be complete on disk.
    wire::SnapshotId on_disk_;
    std::vector<wire::SnapshotId> older_on_disk_;
};

}  // namespace ddl::sim
