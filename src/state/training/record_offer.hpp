// How rank 0 learns of the records on other nodes' disks before it chooses a training.
//
// The first ranks of the other nodes make their offers through the store, and a spare answers in its process
// `ddl-spare`. A node that has the same listing as rank 0 shares its directory, and offers nothing. The calls block.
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

// Returns a digest of the records' names and times. Nodes that share a directory get the same.
[[nodiscard]] std::uint64_t listing_of(const std::string& directory);
[[nodiscard]] std::vector<OfferedRecord> records_to_offer(const std::string& directory, std::uint64_t listing_of_lead);
void add_offered_records(std::vector<StoredTraining>& trainings, const std::vector<OfferedRecord>& records);

// Rank 0 makes the request, a spare answers it, and rank 0 reads the answer.
[[nodiscard]] std::string request_for_records(const std::string& directory);
[[nodiscard]] std::string answer_for_records(const std::string& request);
[[nodiscard]] std::vector<OfferedRecord> records_in_answer(const std::string& answer);

}  // namespace ddl::state
