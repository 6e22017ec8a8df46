// Reads and writes the records in a directory of snapshots, and lists the files of each training there.
//
// For rank 0 at the start of a round, and for `ddlaunch snapshots`. The calls block on the disk, and open no part.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "state/format/record.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {

struct TrainingFiles {
    std::string record{};  // the file's name; empty: it has none, like the trainings of 0.3.0
    bool is_finished = false;
    std::vector<std::string> owners{};
    std::vector<wire::PartName> parts{};
    std::vector<std::string> others{};  // unfinished parts, and the small files beside snapshots

    [[nodiscard]] std::set<std::uint64_t> steps() const;  // of the snapshots that have a part
};
using TrainingsByKey = std::map<wire::TrainingKey, TrainingFiles>;

// A directory that does not exist is empty. Files that are no training's, or lack the prefix, are left out.
[[nodiscard]] Result<TrainingsByKey> list_trainings(const std::string& directory, std::string_view prefix = {});
// For ranks, which go on without a directory that they cannot read.
[[nodiscard]] TrainingsByKey list_or_warn(const std::string& directory, std::string_view prefix = {});

// The step of the newest snapshot after which rank 0 has noted a whole step, or else an optimiser's update.
[[nodiscard]] std::optional<std::uint64_t> comparable_step(const std::string& directory, wire::TrainingKey key);

[[nodiscard]] std::string record_path(const std::string& directory, wire::TrainingKey key,
                                      std::string_view suffix = wire::kRecordSuffix);
// The error names the file and what is wrong with it.
[[nodiscard]] Result<TrainingRecord> read_training_record(const std::string& path);
// Creates the directory, and replaces the record as a whole. Warns and returns false if that fails.
bool write_training_record(const std::string& directory, const TrainingRecord& record);

}  // namespace ddl::state
