// Reads and writes the records in a directory of snapshots, and lists the files of each training there.
//
// Rank 0 uses these functions at the start of a round, and so does `ddlaunch snapshots`. They block on the disk. They
// never open the files that hold a snapshot's data.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "state/format/record.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {

struct TrainingFiles {
    // The name of the record file. It is empty if the training has no record, as is the case for those of release
    // 0.3.0.
    std::string record{};
    bool is_finished = false;
    bool was_aborted = false;
    std::vector<std::string> owners{};
    std::vector<wire::PartName> parts{};
    // The names of partly written snapshot files, and of the small auxiliary files that belong to snapshots.
    std::vector<std::string> others{};

    // Returns the steps of all snapshots that have at least one part in the directory.
    [[nodiscard]] std::set<std::uint64_t> steps() const;
};
using TrainingsByKey = std::map<wire::TrainingKey, TrainingFiles>;

// Lists the files in `directory` whose names begin with `prefix`, grouped by training. Files that belong to no training
// are left out. A directory that does not exist counts as empty.
[[nodiscard]] Result<TrainingsByKey> list_trainings(const std::string& directory, std::string_view prefix = {});
// Does the same as list_trainings(), but warns and returns an empty list if the directory cannot be read. Ranks use it,
// because they keep training in that case.
[[nodiscard]] TrainingsByKey list_or_warn(const std::string& directory, std::string_view prefix = {});

[[nodiscard]] std::string record_path(const std::string& directory, wire::TrainingKey key,
                                      std::string_view suffix = wire::kRecordSuffix);
// Reads and decodes a record file. An error names the file and says what is wrong with it.
[[nodiscard]] Result<TrainingRecord> read_training_record(const std::string& path);
// Creates the directory if necessary, and replaces the record file atomically. Warns and returns false if that fails.
bool write_training_record(const std::string& directory, const TrainingRecord& record);

// Returns this user's other directories whose paths differ from the absolute path `directory` in one of its last four
// parts, or in two that follow each other. Two parts are searched only below a folder of this user.
[[nodiscard]] std::set<std::string> directories_beside(const std::string& directory);

}  // namespace ddl::state
