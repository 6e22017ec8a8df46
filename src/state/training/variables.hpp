// Decides which environment variables may be settings of a training, and computes the digests that a record stores in
// place of their values.
//
// These functions do no I/O. The preloaded shim library and the Python package find out which variables the program's
// own code has read. choice.hpp decides what happens if one has changed.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "state/format/record.hpp"

namespace ddl::state {

// Returns the digest of an environment variable's present value, or 0 if the variable is unset.
using VariableLookup = std::function<std::uint64_t(const std::string& name)>;

// Whether an environment variable may affect a training's results. Returns false for the variables of launchers,
// schedulers and terminals, which only say where a job runs.
[[nodiscard]] bool may_be_setting(std::string_view name);
// Returns the digest of a variable's value, which is never 0. It takes some milliseconds on purpose, so that guessing a
// secret from its digest is slow. `hosts` has the names of the job's hosts, with this host's first. A credential or a
// mere host gets a digest that equals any other.
[[nodiscard]] std::uint64_t digest_of_value(std::string_view name, const std::string& value,
                                            const std::vector<std::string>& hosts);

// Returns the names of the variables in `earlier` whose values have changed. Other variables are not compared, since a
// resumed program may read other variables than one that starts from the beginning.
[[nodiscard]] std::vector<std::string> changed_variables(const TrainingRecord& earlier, const VariableLookup& present);
// Returns a clause for a message, such as "the environment variable SEED has changed", or "" for no names.
[[nodiscard]] std::string change_text(std::vector<std::string> names);

}  // namespace ddl::state
