// Detects whether CUDA has failed permanently in this process.
//
// Some CUDA errors are "sticky": after an illegal address, or the loss of a peer's memory over NVLink, every later call
// fails until the process ends. run_elastic checks this before it offers its process for another round. The check loads
// no driver, creates no context and waits for no kernel.
#pragma once

#include <string_view>

namespace ddl::worker {

// Whether a sticky CUDA error has occurred. `error` is the error message with which the training function has left the
// round, and may be empty.
[[nodiscard]] bool has_dead_cuda_context(std::string_view error);

}  // namespace ddl::worker
