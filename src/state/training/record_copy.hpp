// The copies of records on nodes that have a disk of their own, so that a later launch finds a training on any of them.
//
// The first rank of each node but rank 0's owns a RecordCopy, through TrainingStart. The calls block on the disk.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "state/training/storage.hpp"

namespace ddl::state {

class RecordCopy {
public:
    // `record` is the one that rank 0 had after the resume. Pass `has_own_disk` only if that is certain.
    RecordCopy(TrainingStorage& storage, std::string directory, TrainingRecord record, bool has_own_disk)
        : storage_(storage), directory_(std::move(directory)), record_(std::move(record)), has_own_disk_(has_own_disk) {
    }

    void on_commit();  // The copier's thread calls this when a snapshot counts.
    void on_finish();

private:
    TrainingStorage& storage_;
    const std::string directory_;
    TrainingRecord record_;
    // This also becomes true when the node has had to copy the record, since it has not seen the one of rank 0.
    bool has_own_disk_;
    bool has_looked_ = false;
};

// Returns the trainings with a readable record in this node's directory, for rank 0's choice.
[[nodiscard]] std::vector<StoredTraining> trainings_to_offer(TrainingStorage& storage, const std::string& directory);

}  // namespace ddl::state
