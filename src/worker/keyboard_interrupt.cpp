#include "worker/keyboard_interrupt.hpp"

#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>

#include "ddlaunch/detail/training.h"
#include "ddlaunch/store.hpp"
#include "worker/deadline.hpp"

namespace ddl::worker {
namespace {

constexpr int kLooksBeforeInterrupt = 4;

std::atomic<const ddl_python_signals*> python_signals = nullptr;

bool has_pending_interrupt(const ddl_python_signals& python) {
    const bool is_pending = python.is_running() != 0 && python.has_default_handler() != 0 && python.take_sigint() != 0;
    if (is_pending) {
        python.put_back_sigint();
    }
    return is_pending;
}

}  // namespace

bool is_interrupted() noexcept {
    const ddl_python_signals* const python = python_signals;
    if (python == nullptr || ::syscall(SYS_gettid) != ::getpid()) {
        return false;
    }
    static Deadline next_look(kLookForInterrupt);
    static int looks_while_pending = 0;
    if (looks_while_pending >= kLooksBeforeInterrupt || next_look.passed()) {
        looks_while_pending = has_pending_interrupt(*python) ? looks_while_pending + 1 : 0;
        next_look = Deadline(kLookForInterrupt);
    }
    return looks_while_pending >= kLooksBeforeInterrupt;
}

void throw_if_interrupted() {
    if (is_interrupted()) {
        throw ddlaunch::StoreError(ddlaunch::StoreErrc::kTimeout, "SIGINT has ended the wait");
    }
}

}  // namespace ddl::worker

extern "C" void ddl_use_python_signals(const ddl_python_signals* python) {
    ddl::worker::python_signals = python;
}
