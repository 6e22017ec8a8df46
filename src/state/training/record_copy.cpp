#include "state/training/record_copy.hpp"

#include "base/concat.hpp"

namespace ddl::state {

// Rank 0 has written the record before this snapshot, so in a shared directory no other node has to.
void RecordCopy::on_commit() {
    if (std::exchange(has_looked_, true)) {
        return;
    }
    const auto present = storage_.read_record(record_path(directory_, record_.history.key));
    if (!present || present->history.launch != record_.history.launch) {
        has_looked_ = storage_.write_record(directory_, record_);  // otherwise the next snapshot tries again
        has_own_disk_ = has_own_disk_ || has_looked_;
    }
}

// A copy that lacks the end would pass for an interrupted training, which the program's next call may continue.
void RecordCopy::on_finish() {
    if (!has_own_disk_) {
        return;
    }
    // NFS may have hidden rank 0's record at first, whose later changes must stay.
    record_ = storage_.read_record(record_path(directory_, record_.history.key)).value_or(record_);
    if (!std::exchange(record_.history.has_ended, true)) {
        storage_.write_record(directory_, record_);
    }
}

std::vector<StoredTraining> trainings_to_offer(TrainingStorage& storage, const std::string& directory) {
    std::vector<StoredTraining> trainings;
    for (const auto& [key, files] : storage.list(directory).value_or(TrainingsByKey())) {
        if (const auto record = storage.read_record(concat({directory, "/", files.record}))) {
            trainings.push_back({*record, files.is_finished, files.steps()});
        }
    }
    return trainings;
}

}  // namespace ddl::state
