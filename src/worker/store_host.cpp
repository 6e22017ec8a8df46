#include "worker/store_host.hpp"

#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <map>
#include <memory>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>

#include "base/store_tls.hpp"
#include "base/text.hpp"
#include "ddlaunch/route.hpp"
#include "net/socket.hpp"
#include "worker/keyboard_interrupt.hpp"
#include "worker/store_service.hpp"

namespace ddl::worker {
namespace {

using ddlaunch::StoreErrc;
using ddlaunch::StoreError;
using ddlaunch::World;
using ddlaunch::WorldSource;

constexpr std::chrono::milliseconds kLookUpPause{200};
constexpr const char* kJobKey = "ddlaunch/job";

using Addresses = std::unique_ptr<addrinfo, void (*)(addrinfo*)>;

// A name may appear later, as a pod's own does. Null: it never did.
Addresses look_up(const World& world, const Deadline& deadline) {
    addrinfo hints{};
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = AI_NUMERICSERV;
    for (;;) {
        addrinfo* found = nullptr;
        if (::getaddrinfo(world.master_addr.c_str(), std::to_string(world.master_port).c_str(), &hints, &found) == 0) {
            return {found, ::freeaddrinfo};
        }
        if (deadline.passed()) {
            return {nullptr, ::freeaddrinfo};
        }
        throw_if_interrupted();
        std::this_thread::sleep_for(std::min(kLookUpPause, deadline.left()));
    }
}

os::Fd bound(const addrinfo& entry, std::uint16_t port) {
    sockaddr_storage address{};
    std::memcpy(&address, entry.ai_addr, entry.ai_addrlen);
    if (entry.ai_family == AF_INET6) {
        reinterpret_cast<sockaddr_in6&>(address).sin6_port = htons(port);
    } else {
        reinterpret_cast<sockaddr_in&>(address).sin_port = htons(port);
    }
    return net::bound_socket(address);
}

std::string endpoint(const World& world) {
    return "store " + host_and_port(world.master_addr, world.master_port) + ": ";
}

[[noreturn]] void refuse(const World& world, const std::string& why) {
    throw StoreError(StoreErrc::kConnection, endpoint(world) + "cannot be served by rank 0: " + why);
}

// The master's own address, if it is one of this machine.
const addrinfo* own_address(const World& world, const addrinfo* list) {
    const addrinfo* at = list;
    while (at != nullptr && !bound(*at, 0)) {
        at = at->ai_next;
    }
    if (at == nullptr && world.master_derived) {
        refuse(world, world.master_addr +
                          (list == nullptr ? " cannot be resolved here" : " is not this machine's address") +
                          ": set MASTER_ADDR to the host of rank 0, and MASTER_PORT");
    }
    return at;
}

// None: somebody else serves there.
os::Fd listen_for(const World& world, const Deadline& deadline) {
    const Addresses list = look_up(world, deadline);
    const addrinfo* own = own_address(world, list.get());
    if (own == nullptr) {
        return {};
    }
    // A name may stand for loopback here and for another address elsewhere; a literal may not.
    const bool loopback = ddlaunch::is_loopback_address(world.master_addr) || world.master_addr == "localhost";
    os::Fd fd =
        loopback ? bound(*own, world.master_port) : net::bound_socket(net::Reach::kEverywhere, world.master_port);
    if (fd && ::listen(fd.get(), net::kBacklog) == 0) {
        return fd;
    }
    if (errno != EADDRINUSE || world.master_derived) {
        refuse(world,
               std::generic_category().message(errno) +
                   (world.master_derived
                        ? "; the port is derived from the job's number: set MASTER_ADDR and MASTER_PORT to use another"
                        : ""));
    }
    return {};
}

// What this process serves, by port. Ends with the process; a fork of it has the object, but not the threads.
class Services {
public:
    ~Services() {
        if (::getpid() != owner_) {
            for (auto& [port, service] : running_) {
                static_cast<void>(service.release());
            }
        }
    }

    void serve(const World& world, const Deadline& deadline) {
        const std::lock_guard<std::mutex> lock(mutex_);
        if (::getpid() != owner_ || running_.count(world.master_port) != 0) {
            return;
        }
        os::Fd listener = listen_for(world, deadline);
        if (listener) {
            ServiceOptions options;
            options.expected = static_cast<std::size_t>(world.world_size);
            running_[world.master_port] = std::make_unique<StoreService>(std::move(listener), options);
        }
    }

    std::uint16_t serve_alone() {
        const std::lock_guard<std::mutex> lock(mutex_);
        if (own_port_ == 0) {
            sockaddr_storage address{};
            address.ss_family = AF_INET;
            reinterpret_cast<sockaddr_in&>(address).sin_addr.s_addr = htonl(INADDR_LOOPBACK);
            os::Fd listener = net::bound_socket(address);
            if (!listener || ::listen(listener.get(), net::kBacklog) != 0) {
                throw std::system_error(errno, std::generic_category(), "listening at 127.0.0.1");
            }
            const std::uint16_t port = net::own_end(listener.get()).port;
            running_[port] =
                std::make_unique<StoreService>(std::move(listener), ServiceOptions{0, {}});  // nobody to wait for
            own_port_ = port;
        }
        return own_port_;
    }

    void let_others_leave() {
        const std::lock_guard<std::mutex> lock(mutex_);
        if (::getpid() == owner_) {
            for (auto& [port, service] : running_) {
                service->let_others_leave();
            }
        }
    }

private:
    const pid_t owner_ = ::getpid();
    std::mutex mutex_;
    std::map<std::uint16_t, std::unique_ptr<StoreService>> running_;
    std::uint16_t own_port_ = 0;
};

Services& services() {
    static Services all;
    return all;
}

// PyTorch's variable that makes its store speak TLS; empty: none does.
std::string_view tls_variable() {
    return store_tls_variable([](std::string_view name) -> std::string_view {
        const char* value = std::getenv(std::string(name).c_str());
        return value == nullptr ? "" : value;
    });
}

}  // namespace

bool hosts_store(const World& world) {
    const bool left_to_program = world.source == WorldSource::kDdlaunch && tls_variable().empty();
    return world.launched && world.rank == 0 && !world.store_is_served && !left_to_program;
}

void host_store(const World& world, const Deadline& deadline) {
    static const int at_quick_exit = std::at_quick_exit(leave_last);  // exit() destroys the services
    static_cast<void>(at_quick_exit);
    try {
        services().serve(world, deadline);
    } catch (const std::system_error& error) {
        refuse(world, error.what());
    }
}

std::uint16_t host_own_store() {
    try {
        return services().serve_alone();
    } catch (const std::system_error& error) {
        throw StoreError(StoreErrc::kConnection,
                         std::string("store: cannot be served by this process: ") + error.what());
    }
}

void leave_last() {
    services().let_others_leave();
}

void check_whose_store(const World& world, ddlaunch::Store& store, const Deadline& deadline) {
    if (world.rank == 0) {
        store.set(kJobKey, world.job_id, deadline.left());
        return;
    }
    const std::string job = store.get(kJobKey, deadline.left());
    if (job != world.job_id) {
        throw StoreError(StoreErrc::kConnection, endpoint(world) + "belongs to job " + job + ", not to " +
                                                     world.job_id + ": set a different MASTER_ADDR and MASTER_PORT");
    }
}

}  // namespace ddl::worker
