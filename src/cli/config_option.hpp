// --config FILE and DDL_CONFIG: flags from a file, for all that was neither typed nor set by a variable.
//
// Called by cli::parse() for every launch; reads a file only where one is named. An empty name means none, so that
// `--config=` switches DDL_CONFIG off.
#pragma once

#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"

namespace ddl::cli {

[[nodiscard]] Result<void> add_config_file(plan::Requested& requested, const std::vector<std::string>& environment);

}  // namespace ddl::cli
