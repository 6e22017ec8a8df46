// ddlaunch::version() returns the release of the library that the program runs with.
//
// A shared library may be newer than the headers. DDLAUNCH_VERSION gives the release of the headers.
#pragma once

#include <ddlaunch/version.h>

#include <ddlaunch/export.hpp>

namespace ddlaunch {

[[nodiscard]] DDLAUNCH_API const char* version() noexcept;  // "MAJOR.MINOR.PATCH"

}  // namespace ddlaunch
