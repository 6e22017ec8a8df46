#include "state/training/record_copy.hpp"

#include "base/concat.hpp"

namespace ddl::state {

// Writes this node's copy of the record, unless the directory already has the record of this launch. Rank 0 writes its
// record before the first snapshot, so in a shared directory no copy is made.
void RecordCopy::on_commit() {
    if (std::exchange(has_looked_, true)) {
        return;
    }
    const auto present = storage_.read_record(record_path(directory_, record_.history.key));
    if (!present || present->history.launch != record_.history.launch) {
        // If the write fails, `has_looked_` becomes false again, so that the next snapshot retries it.
        has_looked_ = storage_.write_record(directory_, record_);
        has_own_disk_ = has_own_disk_ || has_looked_;
    }
}

// Marks this node's copy of the record as ended. Otherwise the copy would look like an interrupted training, and the
// program's next training might continue it.
void RecordCopy::on_finish() {
    if (!has_own_disk_) {
        return;
    }
    // Read the file again first. It may be rank 0's record after all, which NFS caching hid from this node earlier, and
    // rank 0's later changes must not be overwritten.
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
