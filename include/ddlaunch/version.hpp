// ddlaunch::version() returns the release of the library that the program runs with.
//
// DDLAUNCH_VERSION gives the release of the headers. A shared library may differ from it in the last number.
#pragma once

#include <ddlaunch/version.h>

#include <ddlaunch/export.hpp>

namespace ddlaunch {

[[nodiscard]] DDLAUNCH_API const char* version() noexcept;  // "MAJOR.MINOR.PATCH"

}  // namespace ddlaunch
