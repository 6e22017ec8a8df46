#include "worker/stream.hpp"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <memory>
#include <utility>
#include <vector>

#include "base/host_text.hpp"
#include "base/text.hpp"
#include "worker/keyboard_interrupt.hpp"

namespace ddl::worker {
namespace {

using std::chrono::milliseconds;

// A host that drops packets must not use up the time of the next address, nor miss its own coming up for long.
constexpr milliseconds kPerAddress = std::chrono::seconds(10);
constexpr milliseconds kLongestPause{1000};
constexpr std::size_t kReadBytes = std::size_t{64} << 10U;

std::string error_text(int number) {
    return std::error_code(number, std::generic_category()).message();
}

struct Address {
    sockaddr_storage storage{};
    socklen_t size = 0;
    std::string text;
};

Result<std::vector<Address>> look_up(const std::string& host, std::uint16_t port) {
    if (!is_host(host)) {
        return fail("look-up: " + no_host(host));
    }
    addrinfo hints{};
    hints.ai_family = AF_UNSPEC;
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = AI_NUMERICSERV;
    addrinfo* found = nullptr;
    const int status = ::getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &found);
    if (status != 0) {
        return fail("look-up: " + std::string(status == EAI_SYSTEM ? error_text(errno) : ::gai_strerror(status)));
    }
    const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> owner(found, &::freeaddrinfo);
    std::vector<Address> addresses;
    for (const addrinfo* entry = found; entry != nullptr; entry = entry->ai_next) {
        Address address;
        std::memcpy(&address.storage, entry->ai_addr, entry->ai_addrlen);
        address.size = entry->ai_addrlen;
        std::array<char, NI_MAXHOST> text{};
        ::getnameinfo(entry->ai_addr, entry->ai_addrlen, text.data(), text.size(), nullptr, 0, NI_NUMERICHOST);
        address.text = text.data();
        addresses.push_back(std::move(address));
    }
    return addresses;
}

Result<os::Fd> connect_to(const Address& address, const Deadline& deadline) {
    os::Fd fd(::socket(address.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (!fd) {
        return fail(address.text + ": socket: " + error_text(errno));
    }
    int error = 0;
    if (::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address.storage), address.size) != 0) {
        if (errno != EINPROGRESS && errno != EINTR) {
            return fail(address.text + ": " + error_text(errno));
        }
        if (!wait_ready(fd.get(), POLLOUT, deadline)) {
            return fail(address.text + ": no answer");
        }
        socklen_t size = sizeof(error);
        ::getsockopt(fd.get(), SOL_SOCKET, SO_ERROR, &error, &size);
    }
    if (error != 0) {
        return unexpected(Error{address.text + ": " + error_text(error), error == ECONNREFUSED});
    }
    const int on = 1;
    ::setsockopt(fd.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    return fd;
}

void limit_retransmissions(int fd, milliseconds longest_pause, milliseconds in_all) {
    constexpr int kTcpRtoMaxMs = 44;  // older headers lack TCP_RTO_MAX_MS, and older kernels refuse it
    for (const auto& [option, time] : {std::pair(TCP_USER_TIMEOUT, in_all), std::pair(kTcpRtoMaxMs, longest_pause)}) {
        const auto value = static_cast<int>(time.count());
        ::setsockopt(fd, IPPROTO_TCP, option, &value, sizeof value);
    }
}

}  // namespace

bool wait_ready(int fd, short events, const Deadline& deadline) {
    while (true) {
        std::array<pollfd, 2> entries{{{fd, events, 0}, {deadline.alarm(), POLLIN, 0}}};
        const milliseconds slice = std::min(deadline.left(), kLookForInterrupt);
        const int ready = ::poll(entries.data(), entries.size(), static_cast<int>(slice.count()));
        if (entries[1].revents != 0) {
            ::shutdown(fd, SHUT_RDWR);
        }
        if (ready > 0) {
            return true;
        }
        if ((ready == 0 && deadline.passed()) || (ready < 0 && errno != EINTR) || is_interrupted()) {
            return false;
        }
    }
}

Result<os::Fd> dial_once(const std::string& host, std::uint16_t port, const Deadline& deadline) {
    const auto addresses = look_up(host, port);
    if (!addresses) {
        return unexpected(addresses.error());
    }
    std::vector<std::string> failures;
    bool have_all_refused = true;
    for (const Address& address : *addresses) {
        auto fd = connect_to(address, Deadline(std::min(deadline.left(), kPerAddress), deadline.alarm()));
        if (fd) {
            return fd;
        }
        failures.push_back(fd.error().message);
        have_all_refused = have_all_refused && fd.error().is_missing;
    }
    return unexpected(Error{join(failures, "; "), have_all_refused});
}

bool Pauses::sleep(const Deadline& deadline) {
    throw_if_interrupted();
    const milliseconds pause = std::exchange(next_, std::min(2 * next_, kLongestPause));
    return !deadline.passed() && !wait_ready(deadline.alarm(), POLLIN, Deadline(std::min(pause, deadline.left())));
}

Result<os::Fd> dial(const std::string& host, std::uint16_t port, const Deadline& deadline) {
    for (Pauses pauses;;) {
        auto fd = dial_once(host, port, deadline);
        if (fd || !pauses.sleep(deadline)) {
            return fd;
        }
    }
}

// Not for the socket's whole life: a socket that has lost its route sends probes instead, and Linux ends it after
// tcp_retries2 of them, whatever TCP_USER_TIMEOUT says.
bool hasten_retransmissions(int fd) {
    tcp_info info{};
    socklen_t size = sizeof info;
    if (::getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 || info.tcpi_retransmits == 0) {
        return false;
    }
    limit_retransmissions(fd, std::chrono::seconds(2), std::chrono::minutes(30));
    return true;
}

void restore_retransmissions(int fd) {
    limit_retransmissions(fd, std::chrono::seconds(120), milliseconds::zero());
}

Result<Transfer> send_all(int fd, std::string_view bytes, const Deadline& deadline) {
    return send_from(fd, bytes, deadline);
}

Result<Transfer> send_from(int fd, std::string_view& bytes, const Deadline& deadline) {
    while (!bytes.empty()) {
        const ssize_t sent = ::send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
        if (sent >= 0) {
            bytes.remove_prefix(static_cast<std::size_t>(sent));
        } else if (errno == EAGAIN) {
            if (!wait_ready(fd, POLLOUT, deadline)) {
                return Transfer::kTimeout;
            }
        } else if (errno != EINTR) {
            return fail(error_text(errno));
        }
    }
    return Transfer::kDone;
}

Result<Transfer> receive_some(int fd, std::string& into, const Deadline& deadline) {
    std::array<char, kReadBytes> buffer;
    while (true) {
        const ssize_t got = ::recv(fd, buffer.data(), buffer.size(), 0);
        if (got > 0) {
            into.append(buffer.data(), static_cast<std::size_t>(got));
            return Transfer::kDone;
        }
        if (got == 0) {
            return fail("the server closed the connection");
        }
        if (errno == EAGAIN) {
            if (!wait_ready(fd, POLLIN, deadline)) {
                return Transfer::kTimeout;
            }
        } else if (errno != EINTR) {
            return fail(error_text(errno));
        }
    }
}

Result<Transfer> receive_some(int fd, wire::Cipher* cipher, std::string& into, const Deadline& deadline) {
    if (cipher == nullptr) {
        return receive_some(fd, into, deadline);
    }
    for (const std::size_t before = into.size(); into.size() == before;) {
        std::string bytes;
        if (Result<Transfer> got = receive_some(fd, bytes, deadline); !got || *got == Transfer::kTimeout) {
            return got;
        }
        if (Result<Transfer> sent = decrypt(fd, *cipher, bytes, into, deadline); !sent || *sent == Transfer::kTimeout) {
            return sent;
        }
    }
    return Transfer::kDone;
}

Result<Transfer> decrypt(int fd, wire::Cipher& cipher, std::string_view bytes, std::string& into,
                         const Deadline& deadline) {
    const std::size_t before = into.size();
    std::string reply;
    if (!cipher.decrypt(bytes, into, reply) && into.size() == before) {
        static_cast<void>(send_all(fd, reply, Deadline(milliseconds::zero())));
        return fail(cipher.is_server_plain() ? "the server does not speak TLS"
                                             : "the TLS session has ended, or the two ends have different keys");
    }
    return send_all(fd, reply, deadline).value_or(Transfer::kDone);  // the next read reports a lost connection
}

}  // namespace ddl::worker
