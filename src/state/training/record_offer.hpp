// Sends the training records on other nodes' disks to rank 0, which needs them before it chooses a training.
//
// The first rank of each other node sends its records through the store, and a spare node sends them from its process
// `ddl-spare`. A node that sees the same record files as rank 0 shares its directory, and sends nothing. The calls
// block on the disk.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "state/training/choice.hpp"

namespace ddl::state {

// Returns a digest of the names and modification times of the record files. Nodes that share a directory get the same
// digest.
[[nodiscard]] std::uint64_t listing_of(const std::string& directory);
// Another node encodes its records with the first function, and rank 0 decodes them with the second.
[[nodiscard]] std::string records_to_offer(const std::string& directory, std::uint64_t listing_of_lead);
void add_offered_records(std::vector<StoredTraining>& trainings, std::string_view offer);

// Rank 0 sends a spare node this request, and the spare's answer is its offer.
[[nodiscard]] std::string request_for_records(const std::string& directory);
[[nodiscard]] std::string answer_for_records(const std::string& request);

}  // namespace ddl::state
