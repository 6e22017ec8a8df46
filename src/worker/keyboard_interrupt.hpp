// Ends the library's blocking waits when Python has a KeyboardInterrupt pending. Python can raise that exception only
// after the native call has returned.
//
// Code that waits for other ranks calls these functions every kLookForInterrupt. A call first gets about a second to
// finish, so that a program that catches the exception can usually go on and save its state. Only the main thread is
// interrupted, and never in a program with its own SIGINT handler. A native program needs none of this, because SIGINT
// terminates it.
#pragma once

#include <chrono>

#include "worker/process_wide.hpp"

namespace ddl::worker {

inline constexpr std::chrono::milliseconds kLookForInterrupt(250);

// is_interrupted() and throw_if_interrupted() may wait for Python's global interpreter lock (GIL). To avoid a deadlock,
// an extension must release the GIL before it waits for a Store that the main thread is using.
[[nodiscard]] DDL_PROCESS_WIDE bool is_interrupted() noexcept;
DDL_PROCESS_WIDE void throw_if_interrupted();  // throws StoreError

}  // namespace ddl::worker
