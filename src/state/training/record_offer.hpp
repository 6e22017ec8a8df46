// Sends the training records on other nodes' disks to rank 0, which needs them before it chooses a training.
//
// The first rank of each other node sends its records through the store, and a spare node sends them from its process
// `ddl-spare`. A node that sees the same record files as rank 0 shares its directory, and sends nothing. The calls
// block on the disk.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "state/training/choice.hpp"

namespace ddl::state {

struct OfferedRecord {
    std::string text{};
    bool is_finished = false;
    std::vector<std::uint64_t> steps{};
};
DDL_FIELDS(OfferedRecord, text, is_finished, steps)

// Returns a digest of the names and modification times of the record files. Nodes that share a directory get the same
// digest.
[[nodiscard]] std::uint64_t listing_of(const std::string& directory);
[[nodiscard]] std::vector<OfferedRecord> records_to_offer(const std::string& directory, std::uint64_t listing_of_lead);
void add_offered_records(std::vector<StoredTraining>& trainings, const std::vector<OfferedRecord>& records);

// These three functions fetch the records of a spare node. Rank 0 calls request_for_records(), the spare replies with
// answer_for_records(), and rank 0 decodes the reply with records_in_answer().
[[nodiscard]] std::string request_for_records(const std::string& directory);
[[nodiscard]] std::string answer_for_records(const std::string& request);
[[nodiscard]] std::vector<OfferedRecord> records_in_answer(const std::string& answer);

}  // namespace ddl::state
