// Two ends of the machine's real TLS, and agents' handshakes within it.
#include "net/tls.hpp"

#include <gmock/gmock.h>

#include <random>
#include <utility>

#include "net/token_credentials.hpp"

namespace ddl::net {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;
using End = wire::Cipher::End;
using Role = wire::Handshake::Role;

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

std::shared_ptr<const wire::Credentials> knows(const std::string& token, const std::string& job, bool encrypts = true) {
    wire::Credentials credentials = **token_credentials(token, job);
    credentials.encrypt = encrypts ? credentials.encrypt : nullptr;
    return std::make_shared<const wire::Credentials>(credentials);
}

struct Ends {
    std::optional<wire::HandshakeEnd> dialler;
    std::optional<wire::HandshakeEnd> answerer;
    std::string on_the_wire;
};

Ends shake_hands(std::shared_ptr<const wire::Credentials> first, std::shared_ptr<const wire::Credentials> second) {
    wire::Handshake dials(Role::kDials, std::move(first), fresh_nonce());
    wire::Handshake answers(Role::kAnswers, std::move(second), fresh_nonce());
    Ends ends;
    for (std::string bytes = dials.greeting().substr(wire::kProvenSessionMagic.size());
         !bytes.empty() && !ends.answerer && !ends.dialler;) {
        const wire::HandshakeStep answered = answers.receive(bytes);
        const wire::HandshakeStep heard = dials.receive(answered.reply);
        ends = {heard.end, answered.end, ends.on_the_wire + bytes + answered.reply};
        bytes = heard.reply;
    }
    return ends;
}

TEST(EncryptedHandshake, HidesTheJobId) {
    const Ends ends = shake_hands(knows("t", "secret plan"), knows("t", "secret plan"));
    EXPECT_EQ(ends.dialler, wire::HandshakeEnd::kProven);
    EXPECT_EQ(ends.answerer, wire::HandshakeEnd::kProven);
    EXPECT_THAT(ends.on_the_wire, Not(HasSubstr("secret plan")));
}

TEST(EncryptedHandshake, TellsAnotherTokenFromAnotherJob) {
    const Ends token = shake_hands(knows("t", "j"), knows("u", "j"));
    EXPECT_EQ(token.dialler, wire::HandshakeEnd::kWrongSecret);
    EXPECT_EQ(token.answerer, wire::HandshakeEnd::kWrongSecret);
    const Ends job = shake_hands(knows("t", "j"), knows("t", "k"));
    EXPECT_EQ(job.dialler, wire::HandshakeEnd::kOtherJob);
    EXPECT_EQ(job.answerer, wire::HandshakeEnd::kOtherJob);
}

TEST(EncryptedHandshake, IsNeverGivenUpForAPlainOne) {
    EXPECT_EQ(shake_hands(knows("t", "j"), knows("t", "j", false)).dialler, wire::HandshakeEnd::kNoHandshake);
    const Ends ends = shake_hands(knows("t", "", false), knows("t", "secret plan"));
    EXPECT_EQ(ends.answerer, wire::HandshakeEnd::kNoHandshake);
    EXPECT_THAT(ends.on_the_wire, Not(HasSubstr("secret plan")));
}

}  // namespace
}  // namespace ddl::net
