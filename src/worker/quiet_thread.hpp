// A thread of the library in somebody else's process.
//
// It takes none of the program's signals. The caller's own mask is the same afterwards, also where the thread cannot be
// started (std::system_error).
#pragma once

#include <pthread.h>

#include <csignal>
#include <thread>
#include <utility>

namespace ddl::worker {

template <class Function>
[[nodiscard]] std::thread start_quiet_thread(Function function) {
    struct Mask {
        sigset_t before{};
        ~Mask() {
            ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
        }
    } mask;
    sigset_t all;
    ::sigfillset(&all);
    ::pthread_sigmask(SIG_SETMASK, &all, &mask.before);
    return std::thread(std::move(function));
}

// The calling thread will not take the processor from the training thread that wakes it. It keeps its fair share.
inline void yield_to_training() {
    const sched_param no_priority{};
    ::pthread_setschedparam(::pthread_self(), SCHED_BATCH, &no_priority);
}

}  // namespace ddl::worker
