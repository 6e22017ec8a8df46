#include "state/peers/link_pace.hpp"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <thread>

#include "state/peers/link_sharing.hpp"
#include "worker/planned_stop.hpp"

namespace ddl::state {
namespace {

// A burst is counted as at most this long. A longer burst means that the link was down or the process was suspended,
// which says nothing about the cost of a copy.
constexpr std::chrono::nanoseconds kLongestBurst = std::chrono::seconds(1);
constexpr std::chrono::microseconds kLookAtSendQueue(250);
constexpr std::chrono::milliseconds kLookAtUrgency(10);

}  // namespace

// A paced copy limits the socket's unsent bytes. Otherwise the kernel would accept megabytes at once, and a burst would
// last until all of them are sent.
PacedCopy::PacedCopy(LinkPace& link, int socket, const WaitLimit& limit) : link_(link), socket_(socket), limit_(limit) {
    if (share() < 1) {
        const int unsent = kChunkBytes;
        ::setsockopt(socket_, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof unsent);
    }
    link_.is_copying = true;
}

PacedCopy::~PacedCopy() {
    link_.is_copying = false;
}

void PacedCopy::after_piece() {
    if (worker::Deadline::Clock::now() - burst_began_ < share() * kBurstPeriod) {
        return;
    }
    end_burst();
    const auto now = worker::Deadline::Clock::now();
    const auto unix_time = std::chrono::system_clock::now().time_since_epoch();
    const auto next_burst = now + pause_after_burst(share(), link_time_, now - began_, unix_time);
    while (share() < 1 && worker::Deadline::Clock::now() < next_burst) {
        limit_.check_round();
        std::this_thread::sleep_until(std::min(next_burst, worker::Deadline::Clock::now() + kLookAtUrgency));
    }
    burst_began_ = worker::Deadline::Clock::now();
}

void PacedCopy::finish() {
    end_burst();
}

double PacedCopy::share() const {
    return worker::is_stop_near() ? 1 : link_.share.load();
}

// Returns whether the socket is still sending. SIOCOUTQ counts unsent and unacknowledged bytes. Less than two segments
// are ignored, because the receiver may delay their acknowledgement.
bool PacedCopy::has_bytes_under_way() const {
    int bytes = 0;
    int segment = 0;
    socklen_t size = sizeof segment;
    return ::ioctl(socket_, SIOCOUTQ, &bytes) == 0 &&
           ::getsockopt(socket_, IPPROTO_TCP, TCP_MAXSEG, &segment, &size) == 0 && bytes >= 2 * segment;
}

void PacedCopy::end_burst() {
    while (!worker::is_stop_near() && has_bytes_under_way() &&
           worker::Deadline::Clock::now() - burst_began_ < kLongestBurst) {
        limit_.check_round();
        std::this_thread::sleep_for(kLookAtSendQueue);
    }
    const std::chrono::nanoseconds burst = std::min(worker::Deadline::Clock::now() - burst_began_, kLongestBurst);
    link_time_ += burst;
    link_.time = link_.time.load() + burst;
}

}  // namespace ddl::state
