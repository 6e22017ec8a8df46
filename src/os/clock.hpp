// The one place that reads the kernel's clock for core's instants.
#pragma once

#include "base/time.hpp"

namespace ddl::os {

// CLOCK_BOOTTIME: goes on while the machine is suspended, never jumps with the wall clock.
[[nodiscard]] Instant now();

[[nodiscard]] Duration thread_cpu_time();

// For poll(): rounded up, and 0 for a time that has passed.
[[nodiscard]] int milliseconds_until(Instant deadline);

}  // namespace ddl::os
