// A program that takes EINTR and a short count for errors: strict_calls_probe sleeps|computes|copies|reads.
//
// Its threads stay in the system calls that a stop would cut short, and move too few bytes to count as work. The main
// thread sleeps or computes meanwhile, copies large blocks as fast as it can, or reads a device in very long calls. The
// program exits with 3 at the first call that was disturbed.
#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <ctime>
#include <string>
#include <thread>
#include <vector>

namespace {

constexpr std::size_t kMessageBytes = 16'000;
constexpr int kTimeoutSeconds = 4;

void require(bool is_right, const char* call) {
    if (!is_right) {
        std::perror(call);
        ::_exit(3);
    }
}

std::array<int, 2> small_socket_pair() {
    std::array<int, 2> ends{};
    const int buffer_bytes = 2048;
    require(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()) == 0, "socketpair");
    require(::setsockopt(ends[0], SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes) == 0, "setsockopt");
    return ends;
}

[[noreturn]] void send_whole_messages(int socket) {
    const std::string message(kMessageBytes, 'x');
    for (;;) {
        require(::send(socket, message.data(), message.size(), 0) == std::ssize(message), "send");
    }
}

[[noreturn]] void relay_slowly(int from, int to) {
    std::array<char, 500> piece{};
    for (;;) {
        require(::recv(from, piece.data(), piece.size(), MSG_WAITALL) == std::ssize(piece), "recv");
        require(::send(to, piece.data(), piece.size(), 0) == std::ssize(piece), "send");
        require(::usleep(200'000) == 0, "usleep");
    }
}

[[noreturn]] void receive_whole_messages(int socket) {
    std::string message(kMessageBytes, '\0');
    for (;;) {
        require(::recv(socket, message.data(), message.size(), MSG_WAITALL) == std::ssize(message), "recv");
    }
}

[[noreturn]] void time_out_in_recv(int socket) {
    const timeval timeout{kTimeoutSeconds, 0};
    require(::setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0, "setsockopt");
    for (char byte = 0;;) {
        require(::recv(socket, &byte, 1, 0) == -1 && errno == EAGAIN, "recv with a timeout");
    }
}

[[noreturn]] void time_out_in_epoll() {
    const int epoll = ::epoll_create1(0);
    for (epoll_event event{};;) {
        require(::epoll_wait(epoll, &event, 1, kTimeoutSeconds * 1000) == 0, "epoll_wait");
    }
}

// Each call takes so long that /proc shows no bytes for a while, just as for a thread that waits for a CPU.
[[noreturn]] void read_in_long_calls(int device) {
    constexpr int kParts = 1000;
    std::string part(2 << 20, '\0');
    const std::vector<iovec> parts(kParts, {part.data(), part.size()});
    for (;;) {
        require(::readv(device, parts.data(), kParts) == kParts * std::ssize(part), "a whole readv");
    }
}

// The threads are seldom asleep, so most stops would hit one in the middle of a call.
[[noreturn, gnu::noinline]] void copy_in_a_loop() {
    constexpr std::size_t kBytes = 1 << 20;
    std::array<int, 2> ends{};
    require(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()) == 0, "socketpair");
    const int random = ::open("/dev/urandom", O_RDONLY);
    std::string block(kBytes, '\0');
    require(::read(random, block.data(), kBytes) == kBytes, "a whole read");
    std::thread([&block, from = ends[1]] {
        for (std::string received(kBytes, '\0');;) {
            require(::recv(from, received.data(), kBytes, MSG_WAITALL) == kBytes && received == block, "a whole recv");
        }
    }).detach();
    std::array<iovec, 2> parts{{{block.data(), kBytes / 2}, {block.data() + (kBytes / 2), kBytes / 2}}};
    msghdr message{};
    message.msg_iov = parts.data();
    message.msg_iovlen = parts.size();
    std::thread([random] {
        for (std::string noise(kBytes, '\0');;) {
            require(::read(random, noise.data(), kBytes) == kBytes, "a whole read");
        }
    }).detach();
    for (;;) {
        require(::write(ends[0], block.data(), kBytes) == kBytes, "a whole write");
        require(::writev(ends[0], parts.data(), 2) == kBytes, "a whole writev");
        require(::sendmsg(ends[0], &message, 0) == kBytes, "a whole sendmsg");
    }
}

// It uses about a tenth of a core.
[[noreturn, gnu::noinline]] void await_data(bool computes) {
    for (;;) {
        for (const std::clock_t end = std::clock() + CLOCKS_PER_SEC / 20; computes && std::clock() < end;) {
        }
        require(::usleep(450'000) == 0, "usleep");
    }
}

}  // namespace

int main(int argc, char** argv) {
    const std::array<int, 2> first = small_socket_pair();
    const std::array<int, 2> second = small_socket_pair();
    std::thread(send_whole_messages, first[0]).detach();
    std::thread(relay_slowly, first[1], second[0]).detach();
    std::thread(receive_whole_messages, second[1]).detach();
    std::thread(time_out_in_recv, small_socket_pair()[0]).detach();
    std::thread(time_out_in_epoll).detach();
    std::printf("pid %d\n", ::getpid());
    std::fflush(stdout);
    if (argc > 1 && std::string(argv[1]) == "copies") {
        copy_in_a_loop();
    }
    if (argc > 1 && std::string(argv[1]) == "reads") {
        read_in_long_calls(::open("/dev/urandom", O_RDONLY));
    }
    await_data(argc > 1 && std::string(argv[1]) == "computes");
}
