// One call of a simulated program, from its opening to its end, on all ranks at once.
//
// The decisions are the product's: Lifecycle, TrainingLead, RecordCopy and plan_resume(). OpenCall stands for the store
// and the engine, and calls them in the order of TrainingStart and OpenTraining. Each node has one rank.
#pragma once

#include <deque>

#include "sim/lifecycle_storage.hpp"
#include "state/training/lead.hpp"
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
    void apply_effects();

    [[nodiscard]] state::Lifecycle& lifecycle() {
        return lifecycle_;
    }
    [[nodiscard]] const Place& place() const {
        return place_;
    }

private:
    [[nodiscard]] std::vector<state::StoredTraining> records_of_other_nodes();
    void put_mark(std::uint64_t step);

    TrainingJob& job_;
    std::deque<SimulatedStorage> storages_;  // by rank
    state::Lifecycle lifecycle_;
    std::optional<state::TrainingLead> lead_;
    std::vector<state::RecordCopy> record_copies_;
    Place place_;
    wire::SnapshotId next_;
};

}  // namespace ddl::sim
