// What the kernel says about real sockets on loopback, with and without sock_diag.
#include "os/tcp_sockets.hpp"

#include <gtest/gtest.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <netinet/in.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <thread>

#include "os/process_counters.hpp"

namespace ddl::os {
namespace {

using State = TcpQuery::State;

// Makes socket() fail in the calling thread, as it does for sock_diag in gVisor.
bool forbid_new_sockets() {
    std::array<sock_filter, 4> code = {{BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
                                        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_socket, 0, 1),
                                        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPROTONOSUPPORT),
                                        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)}};
    const sock_fprog program{code.size(), code.data()};
    return ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && ::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
}

class TcpSockets : public ::testing::Test {
protected:
    void SetUp() override {
        sockaddr_in address{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
        auto* const generic = reinterpret_cast<sockaddr*>(&address);
        socklen_t size = sizeof address;
        ASSERT_EQ(::bind(listener_.get(), generic, size), 0);
        ASSERT_EQ(::listen(listener_.get(), 1), 0);
        ASSERT_EQ(::getsockname(listener_.get(), generic, &size), 0);
        ASSERT_EQ(::connect(client_.get(), generic, size), 0);
        port_ = ntohs(address.sin_port);
    }
    void expect_the_listener() const {
        const std::vector<TcpSocket> found = find_tcp_sockets({State::kListening, port_});
        ASSERT_EQ(found.size(), 1U);
        EXPECT_EQ(found[0].name(), descriptor_target(::getpid(), listener_.get()));
        EXPECT_EQ(found[0].uid, ::geteuid());
    }

    Fd listener_{::socket(AF_INET, SOCK_STREAM, 0)};
    Fd client_{::socket(AF_INET, SOCK_STREAM, 0)};
    std::uint16_t port_ = 0;
};

TEST_F(TcpSockets, AListenerIsFoundWithAndWithoutSockDiag) {
    expect_the_listener();
    std::thread([this] {
        ASSERT_TRUE(forbid_new_sockets());
        EXPECT_TRUE(find_tcp_sockets({State::kEstablished}).empty());
        expect_the_listener();
    }).join();
}

TEST_F(TcpSockets, TheBytesOfAConnectionAreCounted) {
    const Fd server(::accept(listener_.get(), nullptr, nullptr));
    std::array<char, 1000> bytes{};
    ASSERT_EQ(::write(client_.get(), bytes.data(), bytes.size()), 1000);
    ASSERT_EQ(::recv(server.get(), bytes.data(), bytes.size(), MSG_WAITALL), 1000);
    const TcpTraffic traffic = read_tcp_traffic()[descriptor_target(::getpid(), server.get())];
    EXPECT_EQ(traffic.carried.bytes, 1000);
    EXPECT_EQ(traffic.carried.received_segments, 1U);
    EXPECT_EQ(traffic.carried.sent_segments, 0U);
    EXPECT_EQ(traffic.local_port, port_);
}

}  // namespace
}  // namespace ddl::os
