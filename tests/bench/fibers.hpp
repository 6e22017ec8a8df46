// Runs thousands of blocking functions in one thread: each is a fiber, and poll() switches to another.
//
// Fibers compute in turn, but real ranks do so at once. So send() waits for the other fibers of its turn, and a server
// gets their requests in a burst. This header replaces both calls for the whole program, so one file includes it. Other
// threads get the real calls.
#pragma once

#include <poll.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <ucontext.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <functional>
#include <set>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

namespace ddl::bench {

class Fibers {
public:
    using Clock = std::chrono::steady_clock;

    // Returns when `body` has returned for each index. It must not throw. A fiber calls `before_send` when it wants to.
    static void run(int count, std::function<void(int)> body, std::function<void(int)> before_send) {
        Fibers fibers(count, std::move(body));
        fibers.before_send_ = std::move(before_send);
        current = &fibers;
        while (!fibers.sleepers_.empty()) {
            fibers.turn();
        }
        current = nullptr;
    }

    static int poll(std::span<pollfd> fds, int milliseconds) {
        if (current != nullptr && milliseconds != 0) {
            return current->await(fds, Clock::now() + (milliseconds < 0 ? std::chrono::hours(24)
                                                                        : std::chrono::milliseconds(milliseconds)));
        }
        const timespec limit{milliseconds / 1000, milliseconds % 1000 * 1'000'000L};
        return ::ppoll(fds.data(), fds.size(), milliseconds < 0 ? nullptr : &limit, nullptr);
    }

    static ssize_t send(int fd, std::string_view bytes, int flags) {
        Sending sending{fd, bytes, flags};
        if (current == nullptr) {
            sending.perform();
        } else {
            Fiber* const self = current->running_;
            current->before_send_(current->running_index());
            current->senders_.emplace_back(self, &sending);
            ::swapcontext(&self->context, &current->home_);
        }
        errno = sending.error;
        return sending.result;
    }

    Fibers(const Fibers&) = delete;
    Fibers& operator=(const Fibers&) = delete;
    ~Fibers() {
        ::munmap(stacks_, all_.size() * kStackBytes);
        ::close(epoll_);
    }

private:
    struct Fiber {
        ucontext_t context{};
        Clock::time_point until;
    };

    struct Sending {
        int fd;
        std::string_view bytes;
        int flags;
        ssize_t result = 0;
        int error = 0;

        void perform() {
            result = ::sendto(fd, bytes.data(), bytes.size(), flags, nullptr, 0);
            error = errno;
        }
    };

    static constexpr std::size_t kStackBytes = 256U << 10U;
    static constexpr int kPerTurn = 1024;
    static inline thread_local Fibers* current = nullptr;

    Fibers(int count, std::function<void(int)> body)
        : body_(std::move(body)),
          all_(static_cast<std::size_t>(count)),
          stacks_(static_cast<char*>(::mmap(nullptr, all_.size() * kStackBytes, PROT_READ | PROT_WRITE,
                                            MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0))) {
        for (std::size_t index = 0; index < all_.size(); ++index) {
            prepare(all_[index], stacks_ + index * kStackBytes);
        }
    }

    [[gnu::noinline]] void prepare(Fiber& fiber, char* stack) {  // to the compiler, getcontext() may return twice
        ::getcontext(&fiber.context);
        fiber.context.uc_link = &home_;
        fiber.context.uc_stack = {stack, 0, kStackBytes};
        ::makecontext(&fiber.context, &Fibers::enter, 0);
        sleepers_.emplace(Clock::time_point(), &fiber);
    }

    static void enter() {
        current->body_(current->running_index());
    }

    [[nodiscard]] int running_index() const {
        return static_cast<int>(running_ - all_.data());
    }

    void turn() {
        for (int i = 0; i < kPerTurn && !sleepers_.empty() && sleepers_.begin()->first <= Clock::now(); ++i) {
            resume(sleepers_.begin()->second);
        }
        send_all();
        std::array<epoll_event, kPerTurn> events{};
        const int ready = ::epoll_wait(epoll_, events.data(), kPerTurn, 1);
        for (int i = 0; i < ready; ++i) {
            resume(static_cast<Fiber*>(events[static_cast<std::size_t>(i)].data.ptr));
        }
        send_all();
    }

    void send_all() {
        while (!senders_.empty()) {
            const auto burst = std::exchange(senders_, {});
            for (const auto& [fiber, sending] : burst) {
                sending->perform();
            }
            for (const auto& [fiber, sending] : burst) {
                running_ = fiber;
                ::swapcontext(&home_, &fiber->context);
            }
            for (const auto& [fiber, sending] : burst) {
                resume(fiber);  // or the replies of all would pile up in the kernel
            }
        }
    }

    void resume(Fiber* fiber) {
        if (sleepers_.erase({fiber->until, fiber}) != 0) {
            running_ = fiber;
            ::swapcontext(&home_, &fiber->context);
        }
    }

    int await(std::span<pollfd> fds, Clock::time_point until) {
        Fiber* const self = running_;
        // A real rank speaks as soon as it is connected.
        int ready = !fds.empty() && (fds.front().events & POLLOUT) != 0 ? poll(fds, 0) : 0;
        for (self->until = until; ready == 0 && Clock::now() < until; ready = poll(fds, 0)) {
            for (const pollfd& one : fds) {
                epoll_event wanted{static_cast<unsigned>(one.events) | EPOLLONESHOT, {self}};
                if (one.fd >= 0 && ::epoll_ctl(epoll_, EPOLL_CTL_MOD, one.fd, &wanted) != 0) {
                    ::epoll_ctl(epoll_, EPOLL_CTL_ADD, one.fd, &wanted);
                }
            }
            sleepers_.emplace(until, self);
            ::swapcontext(&self->context, &home_);
        }
        return ready;
    }

    std::function<void(int)> body_;
    std::function<void(int)> before_send_;
    std::vector<std::pair<Fiber*, Sending*>> senders_;
    std::vector<Fiber> all_;
    char* stacks_;
    int epoll_ = ::epoll_create1(EPOLL_CLOEXEC);
    ucontext_t home_{};
    Fiber* running_ = nullptr;
    std::set<std::pair<Clock::time_point, Fiber*>> sleepers_;
};

}  // namespace ddl::bench

extern "C" int poll(pollfd* fds, nfds_t count, int milliseconds) {  // NOLINT: the C library's names are reserved
    return ddl::bench::Fibers::poll({fds, count}, milliseconds);
}

extern "C" ssize_t send(int fd, const void* bytes, size_t size, int flags) {  // NOLINT: as above
    return ddl::bench::Fibers::send(fd, {static_cast<const char*>(bytes), size}, flags);
}
