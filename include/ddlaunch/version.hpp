// Which release of the library a program runs with.
//
// A shared library may be later than the headers, whose release is DDLAUNCH_VERSION.
#pragma once

#include <ddlaunch/version.h>

#include <ddlaunch/export.hpp>

namespace ddlaunch {

[[nodiscard]] DDLAUNCH_API const char* version() noexcept;  // "MAJOR.MINOR.PATCH"

}  // namespace ddlaunch
