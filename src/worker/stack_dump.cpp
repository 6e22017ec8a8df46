// The one signal handler of the library, only where it is asked for.

#include <execinfo.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <ucontext.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdint>

#include "ddlaunch/ddlaunch.h"
#include "ddlaunch/progress.hpp"
#include "worker/agent_link.hpp"

namespace ddlaunch {
namespace {

constexpr int kOwnFrames = 8;  // of the handler and the kernel's way into it, at the most

std::atomic<int> agent{-1};  // its socket
struct sigaction before {};

const void* interrupted_at(const void* context) {
    const auto& machine = static_cast<const ucontext_t*>(context)->uc_mcontext;
#if defined(__x86_64__)
    return reinterpret_cast<const void*>(machine.gregs[REG_RIP]);
#else
    return reinterpret_cast<const void*>(machine.pc);
#endif
}

void dump(int number, siginfo_t* info, void* context) {
    const int error = errno;
    std::array<void*, ddl::wire::kMaxFrames + kOwnFrames> frames{};
    const int count = ::backtrace(frames.data(), static_cast<int>(frames.size()));
    int first = 0;
    while (first < count && frames[static_cast<std::size_t>(first)] != interrupted_at(context)) {
        ++first;
    }
    first = first < count ? first : 0;
    std::array<char, ddl::wire::kStackBytes> bytes{};
    const std::size_t size = ddl::wire::encode_stack(static_cast<pid_t>(::syscall(SYS_gettid)), frames.data() + first,
                                                     static_cast<std::size_t>(count - first), bytes.data());
    static_cast<void>(::send(agent.load(), bytes.data(), size, MSG_NOSIGNAL | MSG_DONTWAIT));
    errno = error;
    if (before.sa_handler != SIG_DFL && before.sa_handler != SIG_IGN) {
        if ((before.sa_flags & SA_SIGINFO) != 0) {
            before.sa_sigaction(number, info, context);
        } else {
            before.sa_handler(number);
        }
    }
    if (info->si_code == SI_QUEUE && info->si_value.sival_int == ddl::wire::kStopAgain) {
        ::kill(::getpid(), SIGSTOP);
    }
}

}  // namespace

bool enable_stack_dumps(int signal) noexcept {
    ddl::wire::ProgressPage& page = ddl::worker::progress_page();
    if (page.version.load() == 0 || agent.load() >= 0) {
        return agent.load() >= 0;
    }
    std::array<void*, 2> frames{};
    static_cast<void>(::backtrace(frames.data(), static_cast<int>(frames.size())));  // loads the unwinder
    const ddl::worker::AgentLink* const link = ddl::worker::AgentLink::of_process();
    struct sigaction action {};
    action.sa_sigaction = dump;
    action.sa_flags = SA_SIGINFO | SA_RESTART | SA_ONSTACK;
    if (link == nullptr || ::sigaction(signal, nullptr, &before) != 0) {
        return false;
    }
    agent.store(link->fd());
    if (::sigaction(signal, &action, nullptr) != 0) {
        agent.store(-1);
        return false;
    }
    page.stack_signal.store(signal);
    return true;
}

}  // namespace ddlaunch

extern "C" int ddl_enable_stack_dumps(int signal) {
    return ddlaunch::enable_stack_dumps(signal) ? 1 : 0;
}
