// Normalizes or drops flag values that torchrun tolerates, but that ddlaunch's stricter parsers would reject.
//
// Python accepts more spellings of numbers than ddlaunch does, and torchrun never looks at flags that the chosen kind
// of rendezvous does not use. Launch scripts rely on both: under torchrun, `--master_addr=$UNSET` is harmless together
// with --standalone. make_plan() calls this first. It does no I/O, and never changes the meaning of a valid value.
#pragma once

#include "plan/flags/requested.hpp"

namespace ddl::plan {

// Returns `requested` with such values corrected, and with a note for each value that was dropped or reduced. With
// --strict, values are neither dropped nor reduced, so that make_plan() rejects them later.
[[nodiscard]] Requested with_torchrun_values(Requested requested);

}  // namespace ddl::plan
