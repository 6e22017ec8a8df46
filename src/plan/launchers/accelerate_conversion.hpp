// accelerate's configuration file as one of ours: `ddlaunch config --from accelerate FILE`.
//
// What `accelerate launch` would make of the file (plan/launchers/accelerate_line), written down as flags and
// variables. The rank of a machine is left out, so that the same file serves all of them. Called by cli; reads files
// through ForeignFacts.
#pragma once

#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/config/config_file.hpp"
#include "plan/launchers/foreign_line.hpp"

namespace ddl::plan {

struct AccelerateConversion {
    std::vector<ConfigLine> lines;
    std::vector<std::string> notes;  // about the file
};

// `file`: empty for the one that accelerate itself would use.
[[nodiscard]] Result<AccelerateConversion> convert_accelerate(std::string file, const ForeignFacts& facts);

}  // namespace ddl::plan
