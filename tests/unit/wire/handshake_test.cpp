// The bytes of a handshake. tests/unit/net/keys_test.cpp runs it with real keys and real TLS.
#include "wire/handshake.hpp"

#include <gmock/gmock.h>

#include "support/toy_keyring.hpp"

namespace ddl::wire {
namespace {

using namespace std::string_literals;

std::shared_ptr<const Keyring> token_and_job_key() {
    return std::make_shared<ToyKeyring>(
        std::vector<KeyOffer>{{KeyKind::kToken, "T", "token"}, {KeyKind::kJob, "J", "job"}});
}

class HandshakeEnds : public testing::Test {
protected:
    static std::optional<HandshakeEnd> end_of_server(const std::string& bytes) {
        return Handshake(token_and_job_key()).receive(bytes).end;
    }
    static std::optional<HandshakeEnd> end_of_client(const std::string& bytes) {
        return Handshake(token_and_job_key(), Peer::kUnknown).receive(bytes).end;
    }
    // Expects that nothing happens before the last byte.
    static HandshakeStep receive_slowly(Handshake& end, const std::string& bytes) {
        HandshakeStep step;
        for (const char byte : bytes) {
            EXPECT_TRUE(!step.end && step.reply.empty());
            step = end.receive({&byte, 1});
        }
        return step;
    }

    const std::string offers = "k\x08\0t\1\0Tj\1\0J"s;
    Handshake client{token_and_job_key(), Peer::kUnknown};
    Handshake server{token_and_job_key()};
};

TEST_F(HandshakeEnds, ExchangeTheseBytes) {
    EXPECT_EQ(client.greeting(), "\xDDLA\2" + offers);
    EXPECT_EQ(server.receive(offers).reply, "t");
    const HandshakeStep proof = client.receive("t");
    EXPECT_EQ(proof.reply, "token|y");
    EXPECT_FALSE(proof.end) << "the server has not proved the key yet";
    const HandshakeStep answer = server.receive(proof.reply);
    EXPECT_EQ(answer.reply, "token|y");
    EXPECT_EQ(answer.end, HandshakeEnd::kProven);
    EXPECT_EQ(client.receive(answer.reply).end, HandshakeEnd::kProven);
}

TEST_F(HandshakeEnds, TheServerSkipsOtherKeysAndUnknownKinds) {
    EXPECT_EQ(server.receive("k\x0C\0z\1\0Zt\1\0Xj\1\0J"s).reply, "j");
    EXPECT_EQ(server.receive(client.receive("j").reply).end, HandshakeEnd::kProven);
    EXPECT_EQ(server.kind(), KeyKind::kJob);
    EXPECT_EQ(client.kind(), KeyKind::kJob);
}

TEST_F(HandshakeEnds, WithoutACommonKeyTheClientHearsTheRemedy) {
    const HandshakeStep refusal = server.receive("k\4\0t\1\0X"s);
    EXPECT_EQ(refusal.end, HandshakeEnd::kNoCommonKey);
    EXPECT_EQ(refusal.reply, "n\7\0copy it"s);
    EXPECT_EQ(receive_slowly(client, refusal.reply).end, HandshakeEnd::kNoCommonKey);
    EXPECT_EQ(client.remedy(), "copy it");
    EXPECT_EQ(end_of_server("k\0\0"s), HandshakeEnd::kNoCommonKey);
}

TEST_F(HandshakeEnds, AHintWithoutItsKeyOpensNothing) {
    static_cast<void>(server.receive(offers));
    const HandshakeStep step = server.receive("guess|y");
    EXPECT_EQ(step.end, HandshakeEnd::kNoHandshake);
    EXPECT_EQ(step.reply, "");
    static_cast<void>(client.receive("t"));
    EXPECT_EQ(client.receive("guess|y").end, HandshakeEnd::kNoHandshake);
}

TEST_F(HandshakeEnds, TheFirstEncryptedByteMustBeTheConfirmation) {
    static_cast<void>(server.receive(offers));
    EXPECT_EQ(server.receive("token|x").end, HandshakeEnd::kNoHandshake);
}

TEST_F(HandshakeEnds, TheClientFollowsOnlyAChoiceThatItHasOffered) {
    for (const char* answer : {"m", "p", "y", "tt", "HTTP/1.1 400 Bad Request\r\n", "SSH-2.0", "\1"}) {
        EXPECT_EQ(end_of_client(answer), HandshakeEnd::kNoHandshake) << answer;
    }
}

TEST_F(HandshakeEnds, RecogniseAnotherRelease) {
    for (const char* answer : {"T", "M", "-"}) {
        EXPECT_EQ(end_of_client(answer), HandshakeEnd::kOtherRelease) << answer;
    }
    const HandshakeStep step = server.receive("E\x16\3\1");
    EXPECT_EQ(step.end, HandshakeEnd::kOtherRelease);
    EXPECT_EQ(step.reply, "T");
}

TEST_F(HandshakeEnds, WaitForPiecesOfAMessage) {
    const HandshakeStep choice = receive_slowly(server, offers);
    const HandshakeStep proof = receive_slowly(client, choice.reply);
    const HandshakeStep answer = receive_slowly(server, proof.reply);
    EXPECT_EQ(answer.end, HandshakeEnd::kProven);
    EXPECT_EQ(receive_slowly(client, answer.reply).end, HandshakeEnd::kProven);
    EXPECT_EQ(client.rest(), "");
}

TEST_F(HandshakeEnds, KeepTheSessionsFirstBytes) {
    const std::string proof = client.receive(server.receive(offers).reply).reply;
    const HandshakeStep answer = server.receive(proof + "hello");
    EXPECT_EQ(server.rest(), "hello");
    EXPECT_EQ(client.receive(answer.reply + "welcome").end, HandshakeEnd::kProven);
    EXPECT_EQ(client.rest(), "welcome");
}

TEST_F(HandshakeEnds, DoNotWaitForAnOverlongField) {
    EXPECT_EQ(end_of_server("k\0\x10"s), std::nullopt);
    EXPECT_EQ(end_of_server("k\1\x10"), HandshakeEnd::kNoHandshake);
    EXPECT_EQ(end_of_client("n\1\x10"), HandshakeEnd::kNoHandshake);
}

TEST_F(HandshakeEnds, TheServerRefusesMalformedOffers) {
    EXPECT_EQ(end_of_server("k\4\0t\2\0T"s), HandshakeEnd::kNoHandshake) << "the hint is cut short";
    EXPECT_EQ(end_of_server(offers + "more"), HandshakeEnd::kNoHandshake) << "the client must wait for the choice";
    EXPECT_EQ(end_of_server("k\x08\0t\1\0Xt\1\0T"s), HandshakeEnd::kNoHandshake) << "each kind has one try";
}

}  // namespace
}  // namespace ddl::wire
