#include "worker/agent_link.hpp"

#include <poll.h>
#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <new>
#include <utility>
#include <vector>

#include "os/unix_socket.hpp"
#include "worker/library_note.hpp"

namespace ddl::worker {
namespace {

wire::ProgressPage unread;  // zeroed; takes no memory until it is written to

// The last one is the process's. None is ever destroyed: other threads may write to its memory until the process ends.
struct Links {
    std::mutex mutex;
    std::vector<std::unique_ptr<AgentLink>> all;
    pid_t pid = ::getpid();  // a child made by fork() has a connection of its own
};

Links& links() {
    static auto* const shared = new Links;
    return *shared;
}

// A child's steps are not its parent's.
void forget_page() {
    detail::page.store(&unread, std::memory_order_release);
}

}  // namespace

std::atomic<wire::ProgressPage*> detail::page{nullptr};

wire::ProgressPage& detail::open_page() noexcept {
    wire::ProgressPage* nobody_yet = nullptr;
    try {
        const ddlaunch::World world = ddlaunch::World::from_environment();
        AgentLink* const agent = may_have_agent(world) ? AgentLink::of_process() : nullptr;
        if (agent != nullptr) {
            agent->introduce(world);
        }
    } catch (...) {  // whoever needs its place hears of it from World
    }
    page.compare_exchange_strong(nobody_yet, &unread);
    return *page.load(std::memory_order_acquire);
}

void tell_of_limit(const wire::ProgressPage& page) noexcept {
    if (page.version.load(std::memory_order_relaxed) == 0) {
        return;  // nobody reads it
    }
    try {
        if (const AgentLink* const agent = AgentLink::of_process()) {
            static_cast<void>(agent->send(wire::LimitsChanged{}));
        }
    } catch (...) {  // no memory for a message: the agent will see it when it looks the next time
    }
}

// The abstract name outlasts a removal of the path, and the path also reaches a worker in another network namespace.
os::Fd connect_to_agent(const std::string& path) {
    static std::atomic<bool> warned{false};
    os::Fd fd = os::connect_to_own_user(os::abstract_name(path));
    if (!fd) {
        fd = os::connect_to_own_user(path);
    }
    if (const int error = errno; !fd && !path.empty() && !warned.exchange(true)) {
        std::fprintf(stderr,
                     "ddlaunch: process %d cannot reach its agent at %s: %s; hang detection, in-process restarts and "
                     "snapshots are all off\n",
                     ::getpid(), path.c_str(), std::strerror(error));
        errno = error;
    }
    return fd;
}

AgentLink* AgentLink::of_process() {
    const char* const path = std::getenv(wire::kAgentSocketVariable);
    if (path == nullptr || *path == '\0') {
        return nullptr;
    }
    Links& known = links();
    const std::lock_guard<std::mutex> lock(known.mutex);
    const bool forked = std::exchange(known.pid, ::getpid()) != ::getpid();
    if (!known.all.empty() && !forked && known.all.back()->leads_to(path)) {
        return known.all.back().get();
    }
    std::unique_ptr<AgentLink> link = connect(path);
    if (!link) {
        return nullptr;
    }
    if (known.all.empty()) {
        ::pthread_atfork(nullptr, nullptr, forget_page);
    }
    detail::page.store(static_cast<wire::ProgressPage*>(link->memory_.data()), std::memory_order_release);
    known.all.push_back(std::move(link));
    return known.all.back().get();
}

std::unique_ptr<AgentLink> AgentLink::connect(const std::string& path) {
    os::Fd fd = connect_to_agent(path);
    if (!fd) {
        return nullptr;
    }
    auto memory = os::SharedMemory::create("ddlaunch-progress", wire::kProgressPageBytes);
    if (!memory) {
        return nullptr;
    }
    auto* const page = new (memory->data()) wire::ProgressPage;
    page->version.store(wire::kProgressPageVersion, std::memory_order_release);
    return std::unique_ptr<AgentLink>(new AgentLink(path, std::move(fd), std::move(*memory)));
}

bool AgentLink::leads_to(const std::string& path) const {
    char byte = 0;
    return path == path_ && (::recv(fd_.get(), &byte, 1, MSG_PEEK | MSG_DONTWAIT) > 0 || errno == EAGAIN);
}

bool AgentLink::hello(const ddlaunch::World& world, bool stays) {
    const std::lock_guard<std::mutex> lock(mutex_);
    return say_hello(world, stays);
}

void AgentLink::introduce(const ddlaunch::World& world) {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (!introduced_) {
        static_cast<void>(say_hello(world, false));
    }
}

bool AgentLink::say_hello(const ddlaunch::World& world, bool stays) {
    const wire::WorkerHello hello{wire::kWorkerProtocol, world.rank, world.generation, stays};
    const int passed = introduced_ ? -1 : memory_.fd();
    introduced_ = true;
    return os::send_whole(fd_.get(), wire::encode(hello), passed);
}

bool AgentLink::send(const wire::WorkerMessage& message) const {
    return os::send_whole(fd_.get(), wire::encode(message));
}

Result<std::optional<wire::WorkerMessage>> AgentLink::receive(int wake) {
    for (;;) {
        auto message = reader_.next();
        if (!message || *message) {
            return message;
        }
        std::array<pollfd, 2> ready{{{fd_.get(), POLLIN, 0}, {wake, POLLIN, 0}}};
        if (::poll(ready.data(), ready.size(), -1) < 0) {
            continue;  // a signal: all are blocked in the watcher thread but those that stop a debugged process
        }
        if (ready[1].revents != 0) {
            return std::nullopt;
        }
        std::array<char, 4096> bytes{};
        const ssize_t count = ::recv(fd_.get(), bytes.data(), bytes.size(), 0);
        if (count == 0 || (count < 0 && errno != EINTR)) {
            return fail("the agent has closed the connection");
        }
        if (count > 0) {
            reader_.feed({bytes.data(), static_cast<std::size_t>(count)});
        }
    }
}

}  // namespace ddl::worker
