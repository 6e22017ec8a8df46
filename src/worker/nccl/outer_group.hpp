// Tracks the NCCL group (ncclGroupStart to ncclGroupEnd) that this thread has open, and the communicators whose call()
// has queued work in that group.
//
// The outermost ncclGroupEnd runs inside a call() of each of these communicators, so their deadlines apply to it and it
// can be aborted. ncclGroupEnd cannot throw, so the communicators throw its error at their next use. The public side is
// in ddlaunch/detail/nccl_outer_group.hpp.
#pragma once

#include "worker/process_wide.hpp"

namespace ddl::worker::nccl {

class SupervisedComm;

// Records that `comm` has queued work in this thread's open group. Does nothing if no group is open.
DDL_PROCESS_WIDE void note_use_in_group(SupervisedComm& comm);

// Resets this thread's record of its open group. Code that ends the thread's NCCL groups after a failure calls this.
DDL_PROCESS_WIDE void forget_open_group() noexcept;

}  // namespace ddl::worker::nccl
