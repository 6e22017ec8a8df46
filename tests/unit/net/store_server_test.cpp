// StoreServer over socket pairs, turn by turn: what a request costs, and clients that do not read or do not leave.
#include "net/store_server.hpp"

#include <poll.h>
#include <sys/epoll.h>

#include "support.hpp"

namespace {

struct SystemCalls {
    int reads = 0;
    int writes = 0;
    int watch_changes = 0;
};
thread_local SystemCalls system_calls;

}  // namespace

extern "C" {

decltype(recv) __real_recv;
decltype(send) __real_send;
decltype(sendmsg) __real_sendmsg;
decltype(epoll_ctl) __real_epoll_ctl;

ssize_t __wrap_recv(int fd, void* bytes, size_t size, int flags) {
    ++system_calls.reads;
    return __real_recv(fd, bytes, size, flags);
}
ssize_t __wrap_send(int fd, const void* bytes, size_t size, int flags) {
    ++system_calls.writes;
    return __real_send(fd, bytes, size, flags);
}
ssize_t __wrap_sendmsg(int fd, const msghdr* message, int flags) {
    ++system_calls.writes;
    return __real_sendmsg(fd, message, flags);
}
int __wrap_epoll_ctl(int epoll, int change, int fd, epoll_event* event) {
    ++system_calls.watch_changes;
    return __real_epoll_ctl(epoll, change, fd, event);
}

}  // extern "C"

namespace ddl::net {
namespace {

using namespace test;

class ServerTurns : public testing::Test {
protected:
    os::Fd join(const std::string& first_requests = "") {
        int ends[2] = {-1, -1};
        EXPECT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends), 0);
        servers_end = ends[0];
        server->adopt(os::Fd(ends[0]), {"127.0.0.1"}, handshake() + first_requests);
        server->serve();
        return os::Fd(ends[1]);
    }
    // One whose reply is more than its socket and its budget take.
    os::Fd join_stalled() {
        return join(request(wire::op::Set{"/large", large}) + request(wire::op::Get{"/large"}));
    }
    void ask(const os::Fd& client, const std::string& bytes) {
        EXPECT_EQ(::send(client.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL), std::ssize(bytes));
        system_calls = {};
        server->serve();
    }
    std::string take(const os::Fd& client) {
        std::string all;
        std::array<char, 65536> bytes{};
        for (ssize_t got = 0; (got = ::read(client.get(), bytes.data(), bytes.size())) > 0; server->serve()) {
            all.append(bytes.data(), static_cast<std::size_t>(got));
        }
        return all;
    }
    [[nodiscard]] bool has_work(int within_ms = 0) const {
        pollfd ready{server->fd(), POLLIN, 0};
        return ::poll(&ready, 1, within_ms) == 1;
    }

    std::unique_ptr<StoreServer> server = StoreServer::open({.longest_call = std::chrono::hours(1)});
    int servers_end = -1;
    const std::string large = std::string(4 * core::kReplyBudgetBytes, 'v');
};

TEST_F(ServerTurns, ARequestCostsOneReadAndOneWrite) {
    const os::Fd client = join();
    for (int i = 1; i <= 200; ++i) {
        ask(client, request(wire::op::Add{"/n", 1}));
        ASSERT_EQ(take(client), reply(wire::reply::Integer{i}));
        ASSERT_EQ(system_calls.reads, 1);
        ASSERT_EQ(system_calls.writes, 1);
        ASSERT_EQ(system_calls.watch_changes, 0);
    }
}

TEST_F(ServerTurns, ABatchIsAnsweredByOneWriteAlsoWhenItWakesOthers) {
    constexpr int kWaiters = 40;
    std::vector<os::Fd> waiters;
    std::string batch;
    std::string replies;
    for (int i = 0; i < kWaiters; ++i) {
        waiters.push_back(join(request(wire::op::Wait{{std::to_string(i)}})));
        batch += request(wire::op::Add{std::to_string(i), i});
        replies += reply(wire::reply::Integer{i});
    }
    const os::Fd client = join();
    ask(client, batch);
    EXPECT_EQ(take(client), replies);
    EXPECT_EQ(system_calls.reads, 1);
    EXPECT_EQ(system_calls.writes, 1 + kWaiters);
}

TEST_F(ServerTurns, ShortRepliesStayWholeAndInOrderWhenTheSocketFills) {
    const std::string value(15'000, 'v');
    const os::Fd client = join(request(wire::op::Set{"/k", value}));
    const int smallest = 1;
    ASSERT_EQ(::setsockopt(servers_end, SOL_SOCKET, SO_SNDBUF, &smallest, sizeof smallest), 0);
    std::string expected;
    std::string got;
    for (int i = 1; i <= 20; ++i) {
        ask(client, request(wire::op::Get{"/k"}) + request(wire::op::Add{"/n", 1}));
        expected += reply(wire::reply::Blob{value}) + reply(wire::reply::Integer{i});
        std::array<char, 8192> some{};  // makes room in the socket while the queue is not empty
        const ssize_t count = ::read(client.get(), some.data(), some.size());
        ASSERT_GT(count, 0);
        got.append(some.data(), static_cast<std::size_t>(count));
    }
    server->serve();
    EXPECT_TRUE(got + take(client) == expected);
}

TEST_F(ServerTurns, WhatArrivesTogetherIsReadToItsEnd) {
    const os::Fd client = join();
    ask(client, request(wire::op::Set{"/k", std::string(70'000, 'v')}) + request(wire::op::Ping{7}));
    server->serve();
    EXPECT_EQ(take(client), reply(wire::reply::Nonce{7}));

    const std::string last = request(wire::op::Set{"/k", "v"});
    ASSERT_EQ(::write(client.get(), last.data(), last.size()), std::ssize(last));
    ::shutdown(client.get(), SHUT_WR);
    while (has_work()) {
        server->serve();
    }
    EXPECT_FALSE(server->has_active_client({}));
}

TEST_F(ServerTurns, AStalledClientIsNotReadFromUntilItHasTakenItsReplies) {
    const os::Fd client = join_stalled();
    ask(client, request(wire::op::Ping{7}));
    EXPECT_EQ(system_calls.reads, 0);
    EXPECT_FALSE(has_work());
    EXPECT_TRUE(take(client) == reply(wire::reply::Blob{large}) + reply(wire::reply::Nonce{7}));
    EXPECT_FALSE(has_work());
}

TEST_F(ServerTurns, ReadingStopsAtOnceWhenAClientStalls) {
    const os::Fd client = join(request(wire::op::Set{"/large", large}));
    ask(client, request(wire::op::Get{"/large"}) + request(wire::op::Set{"/k", std::string(150'000, 'v')}));
    EXPECT_EQ(system_calls.reads, 1);
}

TEST_F(ServerTurns, TheEndOfAStalledClientIsNoticed) {
    os::Fd client = join_stalled();
    EXPECT_TRUE(server->has_active_client({}));
    client.reset();
    server->serve();
    EXPECT_FALSE(server->has_active_client({}));
    EXPECT_FALSE(has_work());
}

TEST_F(ServerTurns, AnEndedConnectionThatAForkStillHoldsMakesNoWork) {
    os::Fd client = join();
    const os::Fd inherited(::dup(servers_end));
    client.reset();
    server->serve();
    EXPECT_FALSE(has_work());
}

TEST_F(ServerTurns, AClientThatIsSentAwayGetsItsRepliesAndALimitedTimeToLeave) {
    const Instant before = os::now();
    const os::Fd client = join(request(wire::op::Ping{7}) + '\xff');
    ask(client, "unread, this would reset the connection");
    EXPECT_EQ(take(client), reply(wire::reply::Nonce{7}));
    EXPECT_FALSE(server->has_active_client({}));
    ASSERT_TRUE(has_work(20'000));
    server->serve();
    EXPECT_GE(os::now() - before, kLingerTime);
    EXPECT_EQ(::send(client.get(), "x", 1, MSG_NOSIGNAL), -1);
    EXPECT_FALSE(has_work());
}

// Time runs out at once, so each call of serve() is one step.
class ServerWithoutTime : public ServerTurns {
protected:
    ServerWithoutTime() {
        server = StoreServer::open({.longest_call = Duration::zero()});
    }
    // Returns the number of calls.
    int serve_all() {
        int calls = 0;
        for (; has_work(50); ++calls) {
            system_calls = {};
            server->serve();
            EXPECT_LE(system_calls.reads + system_calls.writes, 1);
        }
        return calls;
    }
};

TEST_F(ServerWithoutTime, WakesAllWaitersOneInEachCall) {
    std::vector<os::Fd> waiters(100);
    std::ranges::generate(waiters, [this] { return join(request(wire::op::Wait{{"/go"}})); });
    serve_all();
    const os::Fd client = join(request(wire::op::Set{"/go", ""}));
    EXPECT_GE(serve_all(), std::ssize(waiters));
    for (const os::Fd& waiter : waiters) {
        EXPECT_EQ(take(waiter), reply(wire::reply::Byte{wire::reply::kStopWaiting}));
    }
}

TEST_F(ServerWithoutTime, AppliesOneRequestInEachCallAlsoOfAClientThatHasLeft) {
    constexpr int kRequests = 200;
    std::string batch;
    for (int i = 0; i < kRequests; ++i) {
        batch += request(wire::op::Append{"/k", "x"});
    }
    ask(join(), batch);
    EXPECT_GE(serve_all(), kRequests);
    const os::Fd reader = join(request(wire::op::Get{"/k"}));
    serve_all();
    EXPECT_EQ(take(reader), reply(wire::reply::Blob{std::string(kRequests, 'x')}));
}

TEST_F(ServerWithoutTime, ShedsOneConnectionInEachCall) {
    std::vector<os::Fd> clients(10);
    std::ranges::generate(clients, [this] { return join(request(wire::op::Set{"/k", "v"})); });
    serve_all();
    int calls = 0;
    while (server->shed()) {
        ++calls;
    }
    EXPECT_EQ(calls, std::ssize(clients));
    for (const os::Fd& client : clients) {
        char byte = 0;
        EXPECT_EQ(::read(client.get(), &byte, 1), 0);
    }
}

}  // namespace
}  // namespace ddl::net
