#include "commands/health/link_probe.hpp"

#include <linux/sockios.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "base/text.hpp"
#include "net/socket.hpp"
#include "os/clock.hpp"
#include "os/procfs.hpp"

namespace ddl::commands::health {
namespace {

// This timeout lets a connection succeed even if three SYN packets are lost.
constexpr std::chrono::seconds kLinkLimit(8);
// The first message on a connection is larger than a jumbo frame, so that it needs full-size packets. It is small
// enough to fit into the peer's socket buffer before the peer reads it.
constexpr std::size_t kGreetingBytes = 12'000;
constexpr std::size_t kReceiptBytes = 20;
constexpr std::size_t kFewestBlocks = 3;
constexpr std::size_t kMostBlocks = 32;
constexpr std::chrono::milliseconds kTimingSpan(300);

bool ready_by(int fd, short event, Instant deadline) {
    pollfd wish{fd, event, 0};
    int result = 0;
    do {
        const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - os::now()).count();
        result = ::poll(&wish, 1, static_cast<int>(std::max<std::int64_t>(left, 0)));
    } while (result < 0 && errno == EINTR);
    return result > 0;
}

// Sends all of `bytes` if `event` is POLLOUT, or fills `bytes` from the socket if it is POLLIN. Returns false after an
// error, at the end of the stream, or when the deadline has passed.
bool transfer(const os::Fd& fd, short event, std::string& bytes, Instant deadline) {
    for (std::size_t done = 0; done < bytes.size();) {
        const ssize_t moved = event == POLLOUT ? ::send(fd.get(), &bytes[done], bytes.size() - done, MSG_NOSIGNAL)
                                               : ::recv(fd.get(), &bytes[done], bytes.size() - done, 0);
        if (moved > 0) {
            done += static_cast<std::size_t>(moved);
        } else if (moved == 0 || errno != EAGAIN || !ready_by(fd.get(), event, deadline)) {
            return false;
        }
    }
    return true;
}

std::string padded(std::string text, std::size_t size) {
    text.resize(size, ' ');
    return text;
}

// Returns how many microseconds this process has waited for a CPU so far, or 0 if the kernel does not count that.
std::int64_t queued_us() {
    const std::string text = os::read_whole("/proc/self/schedstat").value_or("");
    const std::vector<std::string_view> fields = split(text, ' ');
    return fields.size() > 1 ? parse_integer(fields[1]).value_or(0) / 1000 : 0;
}

void refuse(Partner& partner, const std::string& why) {
    partner.link.refusal = why;
    partner.out.reset();
}

void begin_connecting(Partner& partner) {
    addrinfo wish{};
    wish.ai_socktype = SOCK_STREAM;
    wish.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
    addrinfo* found = nullptr;
    if (const int error = ::getaddrinfo(partner.address.c_str(), partner.port.c_str(), &wish, &found); error != 0) {
        return refuse(partner, ::gai_strerror(error));
    }
    partner.out.reset(::socket(found->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    if (!partner.out ||
        (::connect(partner.out.get(), found->ai_addr, found->ai_addrlen) != 0 && errno != EINPROGRESS)) {
        refuse(partner, std::strerror(errno));
    }
    ::freeaddrinfo(found);
}

void greet(Partner& partner, Instant deadline) {
    constexpr int kOn = 1;
    ::setsockopt(partner.out.get(), IPPROTO_TCP, TCP_NODELAY, &kOn, sizeof kOn);
    std::string greeting = padded(partner.our_word, kGreetingBytes);
    if (!ready_by(partner.out.get(), POLLOUT, deadline)) {
        refuse(partner, "no answer within " + std::to_string(kLinkLimit.count()) + " s");
    } else if (!transfer(partner.out, POLLOUT, greeting, os::now() + kLinkLimit)) {
        refuse(partner, std::strerror(errno));
    }
}

bool acknowledged_by(const os::Fd& fd, Instant deadline) {
    constexpr int kPauseMs = 5;
    for (bool late = false; !late; ::poll(nullptr, 0, kPauseMs)) {
        late = os::now() > deadline;
        int bytes = 0;
        if (::ioctl(fd.get(), SIOCOUTQ, &bytes) != 0 || bytes == 0) {
            return true;
        }
    }
    return false;
}

}  // namespace

void reach(std::vector<Partner>& partners) {
    std::for_each(partners.begin(), partners.end(), begin_connecting);
    Instant deadline = os::now() + kLinkLimit;
    for (Partner& partner : partners) {
        if (partner.out) {
            greet(partner, deadline);
        }
    }
    deadline = os::now() + kLinkLimit;
    for (Partner& partner : partners) {
        if (partner.out && !acknowledged_by(partner.out, deadline)) {
            partner.link.stalled = true;
            partner.out.reset();
        }
    }
}

void accept_partner(int listener, std::vector<Partner>& partners, const Partner& wanted) {
    const Instant deadline = os::now() + kLinkLimit;
    while (!wanted.in && os::now() < deadline && ready_by(listener, POLLIN, deadline)) {
        net::SocketEnd peer;
        os::Fd fd = net::accept_next(listener, peer);
        std::string greeting(kGreetingBytes, '\0');
        // A short timeout is enough here. All nodes have finished reach(), so a partner's greeting is either in the
        // socket buffer already or will never arrive.
        if (!transfer(fd, POLLIN, greeting, os::now() + kTimingSpan)) {
            continue;
        }
        for (Partner& partner : partners) {
            if (trim(greeting) == partner.their_word) {
                partner.in = std::move(fd);
                break;
            }
        }
    }
}

void send_blocks(Partner& partner) {
    const os::Fd fd = std::move(partner.out);
    std::string block(kBlockBytes, 'x');
    std::string receipt(kReceiptBytes, ' ');
    std::vector<std::int64_t> times;
    std::vector<std::int64_t> on_wire;
    // Wait for the first receipt, by which the receiver says that it is ready.
    bool arrived = transfer(fd, POLLIN, receipt, os::now() + 4 * kLinkLimit);
    const Instant begun = os::now();
    while (arrived && times.size() < kMostBlocks &&
           os::now() - begun < (times.size() < kFewestBlocks ? kLinkLimit : kTimingSpan)) {
        const std::int64_t queued = queued_us();
        const Instant start = os::now();
        arrived = transfer(fd, POLLOUT, block, start + kLinkLimit) && transfer(fd, POLLIN, receipt, start + kLinkLimit);
        const Duration taken = os::now() - start;
        if (arrived || taken >= kLinkLimit) {
            times.push_back(std::chrono::ceil<std::chrono::microseconds>(taken).count());
            const auto theirs = std::clamp<std::int64_t>(parse_integer(trim(receipt)).value_or(0), 0, times.back());
            on_wire.push_back(std::max<std::int64_t>(times.back() - theirs - (queued_us() - queued), 0));
        }
    }
    if (!times.empty()) {
        std::sort(on_wire.begin(), on_wire.end());
        partner.link.best_us = *std::min_element(times.begin(), times.end());
        partner.link.wire_us = on_wire[(on_wire.size() - 1) / 2];
    }
    // Discard unsent data on close, so that it does not slow down the measurement of the next link.
    net::reset_on_close(fd.get());
}

void receive_blocks(Partner& partner) {
    const os::Fd fd = std::move(partner.in);
    std::string block(kBlockBytes, '\0');
    const Instant deadline = os::now() + 3 * kLinkLimit;
    std::int64_t queued = queued_us();
    std::string receipt;
    do {
        const std::int64_t before = std::exchange(queued, queued_us());
        receipt = padded(std::to_string(queued - before), kReceiptBytes);
    } while (transfer(fd, POLLOUT, receipt, deadline) && transfer(fd, POLLIN, block, deadline));
}

}  // namespace ddl::commands::health
