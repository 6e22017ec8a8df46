// Horovod's rendezvous and TCPStore's clients at one store.
#include <gtest/gtest.h>

#include <string>

#include "core/store/store_session.hpp"

namespace ddl::core {
namespace {

class HttpClients : public testing::Test {
protected:
    // What a new connection gets for this; "..." while it stays open.
    std::string ask(const std::string& method, const std::string& path, const std::string& body = "") {
        const ConnectionId connection{++last_};
        sessions_.opened(connection, "10.0.0.1", Instant{});
        const StoreReaction reaction = sessions_.received(
            connection,
            method + " " + path + " HTTP/1.1\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body);
        std::string answer;
        bool closed = false;
        for (const StoreOutput& output : reaction.outputs) {
            answer += output.bytes.text();
            closed = closed || output.close;
        }
        return (answer.empty() ? "" : answer.substr(9, 3) + answer.substr(answer.rfind('\n') + 1)) +
               (closed ? "" : "...");
    }

    StoreSessions sessions_;
    std::uint64_t last_ = 0;
};

TEST_F(HttpClients, FindWhatWasPut) {
    EXPECT_EQ(ask("GET", "/global/0"), "404");
    EXPECT_EQ(ask("PUT", "/global/0", "address"), "200");
    EXPECT_EQ(ask("GET", "/global/0"), "200address");
    EXPECT_EQ(ask("GET", "/local_n0/0"), "404");
}

TEST_F(HttpClients, FindAnEmptyValueToo) {
    EXPECT_EQ(ask("PUT", "/a/b"), "200");
    EXPECT_EQ(ask("GET", "/a/b"), "200");
}

TEST_F(HttpClients, BeginAnewOnceAllHaveDeletedTheirKeys) {
    ask("PUT", "/global/0", "a");
    ask("PUT", "/global/1", "b");
    EXPECT_EQ(ask("DELETE", "/global/0"), "200");
    EXPECT_EQ(ask("GET", "/global/1"), "200b");
    EXPECT_EQ(ask("DELETE", "/global/1"), "200");
    EXPECT_EQ(sessions_.table().keys(), 0U);
    EXPECT_EQ(ask("DELETE", "/global/1"), "200");
}

TEST_F(HttpClients, ShareNoKeysWithTcpStoreClients) {
    ask("PUT", "/rank/0", "horovod's");
    const ConnectionId torch{++last_};
    sessions_.opened(torch, "10.0.0.1", Instant{});
    std::string bytes;
    wire::append_handshake(bytes);
    wire::append_request(bytes, wire::op::Check{{"/rank/0"}});
    const StoreReaction reaction = sessions_.received(torch, bytes);
    ASSERT_EQ(reaction.outputs.size(), 1U);
    EXPECT_EQ(reaction.outputs[0].bytes.text(), std::string(1, static_cast<char>(wire::reply::kNotReady)));
}

TEST_F(HttpClients, AreSentAwayWithoutAWordForAnythingElse) {
    EXPECT_EQ(ask("GET", "/"), "");
    EXPECT_EQ(ask("GET", "/index.html"), "");
}

}  // namespace
}  // namespace ddl::core
