// Whether CUDA has failed in this process for good.
//
// Some errors, such as an illegal address or the loss of a peer's memory over NVLink, return from every later call
// until the process ends. run_elastic asks before it offers its process for another round. This loads no driver,
// creates no context and waits for no kernel.
#pragma once

#include <string_view>

namespace ddl::worker {

// `error`: the text with which the training function has left the round; it may be empty.
[[nodiscard]] bool has_dead_cuda_context(std::string_view error);

}  // namespace ddl::worker
