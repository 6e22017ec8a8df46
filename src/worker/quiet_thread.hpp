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

}  // namespace ddl::worker
