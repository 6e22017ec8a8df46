// What horovodrun hands to its workers in HOROVOD_* variables: each setting's flags, its key in the file of
// --config-file, and the variable.
//
// Called by horovod_line alone. A typed flag goes before the file, wherever it stands. Pure.
#pragma once

#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/config/config_tree.hpp"
#include "plan/launchers/foreign_line.hpp"

namespace ddl::plan {

// `file` is the root of the YAML file, or none. Settings that mean nothing without another one (those of a timeline
// without its file) are left out, as horovodrun does.
[[nodiscard]] Result<std::vector<Variable>> horovod_settings(const ForeignWords& words, const ConfigNode* file,
                                                             const std::string& file_name);

}  // namespace ddl::plan
