// Provides checks for NaN and infinity that the worker library uses in place of std::isnan and its relatives.
//
// A program may link the library statically and be compiled with -ffast-math. In an unoptimised build, the program then
// has its own copies of std::isnan and its relatives, which never detect a NaN. The linker would make the library use
// those copies too.
#pragma once

namespace ddl {

[[nodiscard]] inline bool is_nan(double value) {
    return __builtin_isnan(value) != 0;
}

[[nodiscard]] inline bool is_infinity(double value) {
    return __builtin_isinf(value) != 0;
}

[[nodiscard]] inline bool is_finite(double value) {
    return __builtin_isfinite(value) != 0;
}

}  // namespace ddl
