// What the kernel says about the clients of a real listener.
#include "net/socket_owner.hpp"

#include <gtest/gtest.h>
#include <unistd.h>

#include <cerrno>

#include "net/address.hpp"

namespace ddl::net {
namespace {

using State = SocketOwner::State;

class ClientOfAListener : public testing::Test {
protected:
    void SetUp() override {
        ASSERT_EQ(::listen(listener_.get(), SOMAXCONN), 0);  // nothing is accepted
    }
    // False if this machine cannot make such a client.
    bool connect(const std::string& address, bool binds_to_interface = false) {
        const sockaddr_storage to = *socket_address(address, own_end(listener_.get()).port);
        client_ = os::Fd(::socket(to.ss_family, SOCK_STREAM, 0));
        if ((binds_to_interface && ::setsockopt(client_.get(), SOL_SOCKET, SO_BINDTODEVICE, "lo", 2) != 0) ||
            ::connect(client_.get(), reinterpret_cast<const sockaddr*>(&to), size_of(to)) != 0) {
            EXPECT_NE(errno, ETIMEDOUT);
            return false;
        }
        client_end_ = own_end(client_.get());
        server_end_ = peer_end(client_.get());
        return true;
    }
    [[nodiscard]] bool is_open_and_ours() const {
        const SocketOwner owner = owner_of_client(client_end_, server_end_, kept_);
        return owner.state == State::kOpen && owner.uid == ::geteuid();
    }

    os::Fd listener_ = bound_socket(Reach::kLoopback, 0);
    os::Fd client_;
    mutable os::Fd kept_;
    SocketEnd client_end_;
    SocketEnd server_end_;
};

TEST_F(ClientOfAListener, IsFoundInEachFamilyAndOnAnInterface) {
    ASSERT_TRUE(connect("127.0.0.1"));
    EXPECT_TRUE(is_open_and_ours());
    for (const char* address : {"127.0.1.1", "::1", "::ffff:127.0.0.1"}) {
        for (const bool binds : {false, true}) {
            EXPECT_TRUE(!connect(address, binds) || is_open_and_ours()) << address << " " << binds;
        }
    }
}

TEST_F(ClientOfAListener, IsNotTakenForRootsOnceItIsClosed) {
    ASSERT_TRUE(connect("127.0.0.1"));
    client_.reset();
    EXPECT_EQ(owner_of_client(client_end_, server_end_, kept_).state, State::kClosed);
}

TEST_F(ClientOfAListener, IsNeitherAListenerNorAnotherHostsSocket) {
    ASSERT_TRUE(connect("127.0.0.1"));
    EXPECT_EQ(owner_of_client(server_end_, {"127.0.0.1", 1}, kept_).state, State::kUnknown);
    EXPECT_EQ(owner_of_client({"192.0.2.1", client_end_.port}, server_end_, kept_).state, State::kUnknown);
    EXPECT_EQ(owner_of_client({"no address", 1}, server_end_, kept_).state, State::kUnknown);
}

}  // namespace
}  // namespace ddl::net
