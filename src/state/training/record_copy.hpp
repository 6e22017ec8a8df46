// Copies a training's record to the nodes that do not share rank 0's directory, so that a later launch can find the
// training on any of them.
//
// On every node except that of rank 0, the first rank's TrainingStart owns a RecordCopy. The calls block on the disk.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "state/training/storage.hpp"

namespace ddl::state {

class RecordCopy {
public:
    // `record` is the record that rank 0 had after the resume. Pass true for `has_own_disk` only if it is certain that
    // this node does not share rank 0's directory.
    RecordCopy(TrainingStorage& storage, std::string directory, TrainingRecord record, bool has_own_disk)
        : storage_(storage), directory_(std::move(directory)), record_(std::move(record)), has_own_disk_(has_own_disk) {
    }

    // The thread that copies snapshots calls this whenever a snapshot has been committed.
    void on_commit();
    void on_finish();

private:
    TrainingStorage& storage_;
    const std::string directory_;
    TrainingRecord record_;
    // Whether this node's directory is separate from rank 0's. It also becomes true when the node has written a copy
    // because it did not find rank 0's record.
    bool has_own_disk_;
    bool has_looked_ = false;
};

// Returns the trainings with a readable record in this node's directory, for rank 0's choice.
[[nodiscard]] std::vector<StoredTraining> trainings_to_offer(TrainingStorage& storage, const std::string& directory);

}  // namespace ddl::state
