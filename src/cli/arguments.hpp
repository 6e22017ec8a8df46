// Which words of the command line are flags, what they are called in full, and where the program begins.
//
// Driven by plan's flag table: dashes or underscores, shortened names, --flag=VALUE and --flag VALUE, -r3 and clusters
// of letters. Options end at the first word that is not one, or after `--`; the rest is the program's, untouched. Of a
// repeated flag the last counts. Done here and not by CLI11, which takes 0.3 ms to register this many flags: a tenth of
// what a whole launch may take.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/flag_words.hpp"
#include "plan/flags/requested.hpp"

namespace ddl::cli {

// Parses the flags that a launcher adds to torchrun's. It sees each long flag first, and returns true if it took it.
using FurtherFlags = std::function<Result<bool>(plan::FlagWords&, const plan::FlagWord&)>;

[[nodiscard]] bool is_executable_file(const std::string& path);

// `requested`: flags that stood in front of another launcher's name.
[[nodiscard]] Result<plan::Requested> read_arguments(const std::vector<std::string>& words,
                                                     plan::Requested requested = {}, const FurtherFlags& further = {});

// "OMP_NUM_THREADS=4 torchrun ...", "env A=1 torchrun ...": takes the variables in front away and returns them.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> take_assignments(std::vector<std::string>& words);

// Adds PET_* and DDL_* (NAME=VALUE texts) for flags that were not typed. Empty ones count as not set.
[[nodiscard]] Result<void> add_variables(plan::Requested& requested, const std::vector<std::string>& environment);

}  // namespace ddl::cli
