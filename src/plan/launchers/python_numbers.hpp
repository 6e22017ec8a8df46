// Numbers as Python reads and prints them, since the tools whose settings we read are Python's.
//
// Used by plan/config/config_tree and plan/launchers/accelerate_values. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace ddl::plan {

[[nodiscard]] std::optional<std::int64_t> python_int(std::string_view text);  // int(text): " +1_000 "
[[nodiscard]] std::optional<double> python_float(std::string_view text);      // float(text): "1", ".5", "1e-3", "inf"

[[nodiscard]] std::string python_decimal(double value);  // repr(): 1 -> "1.0", 1e-5 -> "1e-05"

}  // namespace ddl::plan
