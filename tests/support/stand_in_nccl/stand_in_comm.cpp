#include "stand_in_comm.hpp"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>

namespace stand_in {
namespace {

enum class Fault { kNone, kAbsent, kHang, kError };

Fault fault_at(int rank, int collective) {
    const char* text = std::getenv("STAND_IN_NCCL_FAULT");
    char what[8] = "";
    int who = -1;
    int when = 0;
    if (text == nullptr || std::sscanf(text, "%7[a-z]@%d:%d", what, &who, &when) < 2 || who != rank ||
        when != collective) {
        return Fault::kNone;
    }
    const std::string name = what;
    return name == "absent"  ? Fault::kAbsent
           : name == "hang"  ? Fault::kHang
           : name == "error" ? Fault::kError
                             : Fault::kNone;
}

bool peer_death_is_an_error() {
    const char* text = std::getenv("STAND_IN_NCCL_PEER_DEATH");
    return text != nullptr && std::string(text) == "error";
}

bool is_collective(Kind kind) {
    return kind != Kind::kSend && kind != Kind::kReceive && kind != Kind::kBye;
}

}  // namespace

Comm::Comm(int its_rank, int its_ranks, int its_device, bool is_blocking, std::uint16_t port)
    : rank(its_rank),
      ranks(its_ranks),
      device(its_device),
      blocking(is_blocking),
      port_(port),
      abort_event_(::eventfd(0, EFD_CLOEXEC)) {
}

Comm::~Comm() {
    join();
    if (fd_ >= 0) {
        ::close(fd_);
    }
    ::close(abort_event_);
}

void Comm::join() {
    if (background_.joinable()) {
        background_.join();
    }
}

void Comm::initialise() {
    background_ = std::thread([this] {
        if (fault_at(rank, 0) == Fault::kAbsent) {
            return await_abort();
        }
        Request hello;
        hello.peer = rank;
        hello.count = static_cast<std::uint64_t>(ranks);
        if (connect_hub() && write_all(&hello, sizeof hello) && take_reply({Operation{}})) {
            state_ = ncclSuccess;
        } else {
            lose_peer();
        }
    });
}

void Comm::finalise() {
    join();
    state_ = ncclInProgress;
    background_ = std::thread([this] {
        {
            std::unique_lock<std::mutex> lock(mutex_);
            idle_.wait(lock, [this] { return outstanding_ == 0 || aborted_; });
        }
        Operation bye;
        bye.head.kind = Kind::kBye;
        const std::lock_guard<std::mutex> lock(wire_);
        if (exchange({bye})) {
            state_ = ncclSuccess;
        } else {
            lose_peer();
        }
    });
}

void Comm::abort() {
    {
        const std::lock_guard<std::mutex> lock(mutex_);
        aborted_ = true;
    }
    idle_.notify_all();
    const std::uint64_t one = 1;
    static_cast<void>(!::write(abort_event_, &one, sizeof one));
    join();
    const std::lock_guard<std::mutex> lock(wire_);  // a running operation still uses the caller's buffers
}

std::string Comm::last_error() {
    const std::lock_guard<std::mutex> lock(mutex_);
    return last_error_;
}

void Comm::fail(const std::string& text) {
    {
        const std::lock_guard<std::mutex> lock(mutex_);
        last_error_ = text;
    }
    state_ = ncclRemoteError;
}

bool Comm::connect_hub() {
    fd_ = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port_);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    const int on = 1;
    ::setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    return ::connect(fd_, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0;
}

// Until the socket is ready; false when aborted.
bool Comm::ready(short events) {
    pollfd polled[2] = {{fd_, events, 0}, {abort_event_, POLLIN, 0}};
    while (::poll(polled, 2, -1) < 0 && errno == EINTR) {
    }
    return polled[1].revents == 0;
}

// What was waited for won't come any more.
void Comm::lose_peer() {
    if (!aborted_ && peer_death_is_an_error()) {
        fail("a rank was lost");
    }
    await_abort();
}

void Comm::await_abort() {
    pollfd polled{abort_event_, POLLIN, 0};
    while (::poll(&polled, 1, -1) < 0 && errno == EINTR) {
    }
}

bool Comm::write_all(const void* data, std::size_t bytes) {
    const char* at = static_cast<const char*>(data);
    while (bytes > 0) {
        if (!ready(POLLOUT)) {
            return false;
        }
        const ssize_t sent = ::send(fd_, at, bytes, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent < 0 && errno != EAGAIN && errno != EINTR) {
            return false;
        }
        at += std::max<ssize_t>(sent, 0);
        bytes -= static_cast<std::size_t>(std::max<ssize_t>(sent, 0));
    }
    return true;
}

bool Comm::read_all(void* data, std::size_t bytes) {
    char* at = static_cast<char*>(data);
    while (bytes > 0) {
        if (!ready(POLLIN)) {
            return false;
        }
        const ssize_t got = ::recv(fd_, at, bytes, MSG_DONTWAIT);
        if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR)) {
            return false;
        }
        at += std::max<ssize_t>(got, 0);
        bytes -= static_cast<std::size_t>(std::max<ssize_t>(got, 0));
    }
    return true;
}

void Comm::prepare(std::vector<Operation>& operations) {
    const std::lock_guard<std::mutex> lock(mutex_);
    ++outstanding_;
    for (Operation& operation : operations) {
        operation.head.id = next_id_++;
    }
}

void Comm::perform(const std::vector<Operation>& operations) {
    {
        const std::lock_guard<std::mutex> lock(wire_);
        for (const Operation& operation : operations) {
            const Fault fault = is_collective(operation.head.kind) ? fault_at(rank, ++collectives_) : Fault::kNone;
            if (fault == Fault::kError) {
                fail("injected by STAND_IN_NCCL_FAULT");
            }
            if (fault != Fault::kNone) {
                await_abort();
            }
        }
        if (!exchange(operations)) {
            lose_peer();
        }
    }
    {
        const std::lock_guard<std::mutex> lock(mutex_);
        --outstanding_;
    }
    idle_.notify_all();
}

bool Comm::exchange(const std::vector<Operation>& operations) {
    for (const Operation& operation : operations) {
        if (aborted_ || !write_all(&operation.head, sizeof operation.head) ||
            !write_all(operation.from, operation.head.bytes)) {
            return false;
        }
    }
    for (std::size_t i = 0; i < operations.size(); ++i) {
        if (!take_reply(operations)) {
            return false;
        }
    }
    return true;
}

bool Comm::take_reply(const std::vector<Operation>& operations) {
    Reply reply;
    do {
        if (!read_all(&reply, sizeof reply) || (reply.id == kPeerGone && peer_death_is_an_error())) {
            return false;
        }
    } while (reply.id == kPeerGone);
    const auto answered = std::find_if(operations.begin(), operations.end(),
                                       [&](const Operation& each) { return each.head.id == reply.id; });
    return answered != operations.end() && (reply.bytes == 0 || read_all(answered->to, reply.bytes));
}

}  // namespace stand_in
