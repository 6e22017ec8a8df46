// Shuts down the socket on which one of NCCL's bootstrap roots listens in this process. This is called when an attempt
// to create a communicator has failed. It never blocks, and closes none of NCCL's descriptors.
//
// ncclGetUniqueId starts a thread that waits on that socket for every rank. NCCL has no call that ends the thread, so
// it would stay forever if a rank died before connecting. Shutting the socket down makes the thread's accept() fail;
// NCCL then closes the socket and ends the thread.
#pragma once

#include <string_view>

namespace ddl::worker::nccl {

// Does nothing unless the id contains the address of a socket on which this process listens.
void stop_root_listener(std::string_view unique_id) noexcept;

}  // namespace ddl::worker::nccl
