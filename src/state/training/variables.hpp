// Which environment variables may be settings of a training, and how a record keeps them without their values.
//
// Pure. The shim and the Python package find out which ones the program's own code has read. choice.hpp decides what
// follows from a change.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "state/format/record.hpp"

namespace ddl::state {

// Returns the present Variable::value_digest for a name.
using VariableLookup = std::function<std::uint64_t(const std::string& name)>;

// False for the variables of launchers, schedulers and the shell, which say where a job runs.
[[nodiscard]] bool may_be_setting(std::string_view name);
// Never returns 0. It takes some milliseconds, on purpose.
[[nodiscard]] std::uint64_t digest_of_value(std::string_view name, std::string_view value);

// Only the names in `earlier` are compared, since a resumed program may read other variables than a new one.
[[nodiscard]] std::vector<std::string> changed_variables(const Origin& earlier, const VariableLookup& present);
[[nodiscard]] std::string change_text(std::vector<std::string> names);  // such as "the variable SEED has changed"

}  // namespace ddl::state
