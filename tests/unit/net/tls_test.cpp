// Two ends of the machine's real TLS.
#include "net/tls.hpp"

#include <gmock/gmock.h>

#include <random>
#include <utility>

namespace ddl::net {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;
using End = wire::Cipher::End;

constexpr std::string_view kKey = "a key of thirty-two bytes, or so";

class TlsEnds : public testing::Test {
protected:
    void open(std::string_view server_key = kKey, std::string_view server_identity = kSessionIdentity) {
        ASSERT_TRUE(load_openssl());
        client_ = open_tls(End::kClient, kKey, kSessionIdentity);
        server_ = open_tls(End::kServer, server_key, server_identity);
        at_client_ = at_server_ = on_the_wire_ = "";
    }
    // Until both are silent. False: one has failed.
    bool carry(std::string to_server, std::string to_client = "") {
        bool is_intact = true;
        while (!to_server.empty() || !to_client.empty()) {
            on_the_wire_ += to_server;
            is_intact &= server_->decrypt(std::exchange(to_server, ""), at_server_, to_client);
            on_the_wire_ += to_client;
            is_intact &= client_->decrypt(std::exchange(to_client, ""), at_client_, to_server);
        }
        return is_intact;
    }

    std::unique_ptr<wire::Cipher> client_;
    std::unique_ptr<wire::Cipher> server_;
    std::string at_client_;
    std::string at_server_;
    std::string on_the_wire_;
};

TEST_F(TlsEnds, CarryTextsOfAnySizeThatNobodyElseCanRead) {
    open();
    ASSERT_TRUE(carry(client_->encrypt("before the handshake"), server_->encrypt("also before it")));
    const std::string large(100'000, 'x');
    ASSERT_TRUE(carry(client_->encrypt(large)));
    EXPECT_EQ(at_server_, "before the handshake" + large);
    EXPECT_EQ(at_client_, "also before it");
    EXPECT_THAT(on_the_wire_, testing::AllOf(Not(HasSubstr("before")), Not(HasSubstr("xxxxxxxx"))));
}

TEST_F(TlsEnds, FillTheCallersMemoryFirstAndAppendTheRest) {
    open();
    ASSERT_TRUE(carry(client_->encrypt("")));
    std::string text;
    for (int number = 0; text.size() < 40'000; ++number) {
        text += std::to_string(number);
    }
    for (const std::size_t size : {1U, 16'384U, 20'000U, 39'999U, 50'000U}) {
        std::string bytes;
        client_->encrypt_onto(text.substr(0, 10), bytes);
        client_->encrypt_onto(text.substr(10), bytes);
        std::string memory(size, '\0');
        std::span<char> room(memory);
        std::string rest;
        std::string reply;
        ASSERT_TRUE(server_->decrypt_into(bytes, room, rest, reply));
        EXPECT_EQ(size - room.size(), std::min(size, text.size()));
        EXPECT_EQ(memory.substr(0, size - room.size()) + rest, text) << size;
    }
}

TEST_F(TlsEnds, TakeBytesOneByOne) {
    open();
    ASSERT_TRUE(carry(client_->encrypt("")));
    for (const char byte : client_->encrypt("slowly")) {
        ASSERT_TRUE(carry(std::string(1, byte)));
    }
    EXPECT_EQ(at_server_, "slowly");
}

TEST_F(TlsEnds, FailWithAnotherKeyOrIdentity) {
    for (const bool other_key : {true, false}) {
        other_key ? open("another key of thirty-two bytes.") : open(kKey, kCheckpointIdentity);
        EXPECT_FALSE(carry(client_->encrypt("question"), server_->encrypt("answer")));
        EXPECT_EQ(at_server_ + at_client_, "");
    }
}

TEST_F(TlsEnds, DeliverNoChangedBit) {
    std::mt19937 random(1);
    for (int round = 0; round < 200; ++round) {
        open();
        ASSERT_TRUE(carry(client_->encrypt("")));
        std::string bytes = client_->encrypt("stop");
        constexpr std::size_t kRecordHeaderBytes = 5;
        char& byte = bytes[kRecordHeaderBytes + random() % (bytes.size() - kRecordHeaderBytes)];
        byte = static_cast<char>(byte ^ static_cast<char>(1U << random() % 8));
        EXPECT_FALSE(carry(bytes));
        EXPECT_EQ(at_server_, "");
    }
}

}  // namespace
}  // namespace ddl::net
