// Which key two ends agree on, with real TLS, and how keys are derived.
#include "net/keys.hpp"

#include <gmock/gmock.h>

#include <functional>
#include <random>

#include "base/hex_digits.hpp"
#include "net/tls.hpp"

namespace ddl::net {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;
using wire::KeyKind;

class TwoKeyrings : public testing::Test {
protected:
    void SetUp() override {
        ASSERT_TRUE(load_encryption());
        client->token = "the client's token";
        server->token = "the server's token";
    }

    // Runs a handshake. Returns the kind of its key if both ends open the session.
    std::optional<KeyKind> agreed(wire::Peer peer = wire::Peer::kUnknown) {
        wire::Handshake dialling(client, peer);
        wire::Handshake answering(server);
        wire::HandshakeStep said{dialling.greeting().substr(wire::kProvenSessionMagic.size()), {}};
        change_greeting(said.reply);
        wire::HandshakeStep answered;
        while (!said.reply.empty() && !said.end && !answered.end) {
            answered = answering.receive(said.reply);
            on_the_wire += said.reply + answered.reply;
            said = dialling.receive(answered.reply);
        }
        EXPECT_EQ(said.end == wire::HandshakeEnd::kProven, answered.end == wire::HandshakeEnd::kProven);
        return said.end == wire::HandshakeEnd::kProven ? std::optional(answering.kind()) : std::nullopt;
    }

    std::shared_ptr<Keys> client = std::make_shared<Keys>();
    std::shared_ptr<Keys> server = std::make_shared<Keys>();
    std::function<void(std::string&)> change_greeting = [](std::string& /*bytes*/) {
    };
    std::string on_the_wire;
};

TEST_F(TwoKeyrings, AgreeOnTheStrongestKeyThatBothHave) {
    EXPECT_EQ(agreed(), std::nullopt);
    client->has_public_key = server->has_public_key = true;
    EXPECT_EQ(agreed(), KeyKind::kPublic);
    client->meeting_text = server->meeting_text = "ann runs train.py";
    EXPECT_EQ(agreed(), KeyKind::kMeeting);
    client->job_key = server->job_key = "the job's key";
    EXPECT_EQ(agreed(), KeyKind::kJob);
    client->token = server->token;
    EXPECT_EQ(agreed(), KeyKind::kToken);
    for (const char* secret : {"token", "job's", "train.py"}) {
        EXPECT_THAT(on_the_wire, Not(HasSubstr(secret)));
    }
}

TEST_F(TwoKeyrings, NeedTheSameSecretAtBothEnds) {
    client->job_key = "one launch";
    server->job_key = "another launch";
    client->meeting_text = "ann runs train.py";
    server->meeting_text = "bob runs train.py";
    client->has_public_key = true;
    EXPECT_EQ(agreed(), std::nullopt);
    std::swap(client, server);
    EXPECT_EQ(agreed(), std::nullopt);
}

TEST_F(TwoKeyrings, HaveNoKeyInCommonIfBothAreEmpty) {
    client->token = server->token = "";
    EXPECT_EQ(agreed(), std::nullopt);
}

TEST_F(TwoKeyrings, DoNotTakeASecretForOneOfAnotherKind) {
    client->token = server->meeting_text = server->job_key = "the same text";
    for (const KeyKind kind : {KeyKind::kJob, KeyKind::kMeeting, KeyKind::kMunge, KeyKind::kPublic}) {
        EXPECT_EQ(server->key_of(kind, client->offers(wire::Peer::kUnknown).front().hint), "");
    }
}

TEST_F(TwoKeyrings, AnEndThatNeedsTheTokenTakesNoOtherSecret) {
    client->job_key = server->job_key = "the job's key";
    client->meeting_text = server->meeting_text = "ann runs train.py";
    server->needs_token = true;
    EXPECT_EQ(agreed(), std::nullopt);
    std::swap(client, server);
    EXPECT_EQ(agreed(), std::nullopt);
    client->has_public_key = server->has_public_key = true;
    EXPECT_EQ(agreed(), KeyKind::kPublic) << "a job that is open to all stays so";
    client->token = server->token;
    EXPECT_EQ(agreed(), KeyKind::kToken);
}

TEST_F(TwoKeyrings, DoNotMeetIfTheServerMustBeAMember) {
    client->meeting_text = server->meeting_text = "ann runs train.py";
    EXPECT_EQ(agreed(wire::Peer::kMember), std::nullopt);
    client->job_key = server->job_key = "the job's key";
    EXPECT_EQ(agreed(wire::Peer::kMember), KeyKind::kJob);
}

TEST_F(TwoKeyrings, NoticeThatAnOfferWasRemovedOnTheWay) {
    client->token = server->token;
    client->meeting_text = server->meeting_text = "ann runs train.py";
    change_greeting = [](std::string& bytes) {
        // Both offers have the same size. The first one is the token's.
        const std::size_t offer = (bytes.size() - 3) / 2;
        bytes = std::string{'k', static_cast<char>(offer), '\0'} + bytes.substr(3 + offer);
    };
    EXPECT_EQ(agreed(), std::nullopt);
    EXPECT_THAT(on_the_wire, HasSubstr("m\x16\x03")) << "the server has chosen the meeting, and TLS has begun";
}

TEST_F(TwoKeyrings, NoticeAnyChangedBitOfTheOffers) {
    client->token = server->token;
    client->job_key = server->job_key = "the job's key";
    std::mt19937 random(7);
    change_greeting = [&random](std::string& bytes) {
        char& byte = bytes[random() % bytes.size()];
        byte = static_cast<char>(byte ^ static_cast<char>(1U << random() % 8));
    };
    for (int round = 0; round < 200; ++round) {
        ASSERT_EQ(agreed(), std::nullopt) << "round " << round;
    }
}

TEST_F(TwoKeyrings, TheRemedyMentionsMeetingsOnlyWhileTheyAdmitANode) {
    server->how_to_get_token = "copy it";
    EXPECT_EQ(server->remedy(), "copy it");
    server->meeting_text = "ann runs train.py";
    EXPECT_THAT(server->remedy(), testing::AllOf(HasSubstr("same command"), Not(HasSubstr("ann"))));
    server->is_gathering = false;
    EXPECT_EQ(server->remedy(), "copy it");
}

TEST_F(TwoKeyrings, HintsDifferOnEachConnection) {
    EXPECT_NE(client->offers(wire::Peer::kUnknown).at(0).hint, client->offers(wire::Peer::kUnknown).at(0).hint);
}

TEST(DerivedKey, IsHmacSha256) {
    ASSERT_TRUE(load_encryption());
    // This is test case 2 of RFC 4231.
    EXPECT_EQ(hex_digits(hmac_sha256("Jefe", "what do ya want for nothing?")),
              "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843");
    EXPECT_EQ(derive_key("t", "p"), "5defd4b8a6e7fff0c2c6e1bc5bb5d7e4dcf08f1b4f16c76bd8cd26133d1cc0bc");
}

TEST(DerivedKey, DiffersBySecretPurposeAndLaunch) {
    ASSERT_TRUE(load_encryption());
    EXPECT_NE(derive_key(std::string(4096, 'x') + "a", "p"), derive_key(std::string(4096, 'x') + "b", "p"));
    EXPECT_NE(derive_key("t", "p"), derive_key("t", "q"));
    EXPECT_NE(fresh_job_key("t"), fresh_job_key("t"));
}

}  // namespace
}  // namespace ddl::net
