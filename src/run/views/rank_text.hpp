// Formats a rank's measurements for the cells of the status table.
//
// These functions do no I/O. They return an empty string for an unknown value.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "wire/rank_status.hpp"

namespace ddl::run {

[[nodiscard]] std::string percent_cell(std::optional<std::int64_t> percent);
[[nodiscard]] std::string memory_cell(std::optional<std::int64_t> bytes);  // "312M", "41.5G"
// Formats a rate with three significant digits, or as a whole number from 100 on.
[[nodiscard]] std::string rate_cell(std::optional<double> per_second);
[[nodiscard]] std::string sample_share_cell(const wire::Profile& profile, int samples);
[[nodiscard]] std::string section_means_cell(const wire::RankStatus& rank);  // "load 250ms, sync 3ms"

}  // namespace ddl::run
