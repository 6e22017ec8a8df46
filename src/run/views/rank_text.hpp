// The texts of a rank's figures in the status table.
//
// Pure. A figure that is not known is an empty text.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "wire/rank_status.hpp"

namespace ddl::run {

[[nodiscard]] std::string percent_cell(std::optional<std::int64_t> percent);
[[nodiscard]] std::string memory_cell(std::optional<std::int64_t> bytes);  // "312M", "41.5G"
[[nodiscard]] std::string rate_cell(std::optional<double> per_second);     // three digits
[[nodiscard]] std::string sample_share_cell(const wire::Profile& profile, int samples);
[[nodiscard]] std::string section_means_cell(const wire::RankStatus& rank);  // "load 250ms, sync 3ms"

}  // namespace ddl::run
