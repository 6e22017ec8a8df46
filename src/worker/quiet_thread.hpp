// Starts the library's background threads so that they do not disturb the user's program.
//
// start_quiet_thread() blocks all signals in the new thread, so that it receives none of the program's signals. The
// caller's signal mask is restored afterwards, even if starting the thread throws std::system_error.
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

// Switches the calling thread to SCHED_BATCH, so that it does not preempt the training thread that wakes it. It still
// gets its fair share of CPU time.
inline void yield_to_training() {
    const sched_param no_priority{};
    ::pthread_setschedparam(::pthread_self(), SCHED_BATCH, &no_priority);
}

}  // namespace ddl::worker
