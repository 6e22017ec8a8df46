// Two ends of a connection, and whoever stands between them or in the place of one.
#include "wire/handshake.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <random>
#include <utility>

namespace ddl::wire {
namespace {

using testing::HasSubstr;
using testing::StartsWith;
using Role = Handshake::Role;

// Not HMAC, but different for every text and token, which is all that a handshake asks for.
std::string toy_proof(const std::string& token, std::string_view text) {
    return std::to_string(std::hash<std::string>{}(token + "|" + std::string(text)));
}

std::shared_ptr<const Credentials> knows(const std::string& token, const std::string& job = "", char kind = kByToken) {
    const auto prove = [token](std::string_view text) {
        return toy_proof(token, text);
    };
    return std::make_shared<const Credentials>(
        Credentials{kind, job, prove, [prove](std::string_view text, std::string_view proof) {
                        return same_in_constant_time(prove(text), proof);
                    }});
}

std::string nonce(char fill) {
    return std::string(kNonceBytes, fill);
}

Handshake dialler(std::shared_ptr<const Credentials> credentials, char fill = '1') {
    return {Role::kDials, std::move(credentials), nonce(fill)};
}
Handshake answerer(std::shared_ptr<const Credentials> credentials, char fill = '2') {
    return {Role::kAnswers, std::move(credentials), nonce(fill)};
}

std::string without_magic(const std::string& greeting) {
    return greeting.substr(kProvenSessionMagic.size());
}

// What was said, and how it ended at both ends.
struct Talk {
    std::string challenge;
    std::string proof;
    std::string verdict;
    std::optional<HandshakeEnd> dialler;
    std::optional<HandshakeEnd> answerer;
};

Talk talk(Handshake& dials, Handshake& answers) {
    Talk talk;
    HandshakeStep step = answers.receive(without_magic(dials.greeting()));
    talk.challenge = step.reply;
    talk.answerer = step.end;
    step = dials.receive(talk.challenge);
    talk.proof = step.reply;
    talk.dialler = step.end;
    if (talk.answerer || talk.dialler) {
        return talk;
    }
    step = answers.receive(talk.proof);
    talk.verdict = step.reply;
    talk.answerer = step.end;
    talk.dialler = dials.receive(talk.verdict).end;
    return talk;
}

Talk talk(std::shared_ptr<const Credentials> first, std::shared_ptr<const Credentials> second) {
    Handshake dials = dialler(std::move(first));
    Handshake answers = answerer(std::move(second));
    return talk(dials, answers);
}

TEST(Handshake, BothEndsProveThemselves) {
    const Talk done = talk(knows("t", "j"), knows("t", "j"));
    EXPECT_EQ(done.dialler, HandshakeEnd::kProven);
    EXPECT_EQ(done.answerer, HandshakeEnd::kProven);
}

TEST(Handshake, AJobIdThatNobodyTypedFitsAll) {
    EXPECT_EQ(talk(knows("t"), knows("t", "j")).dialler, HandshakeEnd::kProven);
    EXPECT_EQ(talk(knows("t", "j"), knows("t")).answerer, HandshakeEnd::kProven);
}

TEST(Handshake, AnotherTokenIsNoticedByBoth) {
    Handshake dials = dialler(knows("t"));
    Handshake answers = answerer(knows("u"));
    const Talk done = talk(dials, answers);
    EXPECT_EQ(done.dialler, HandshakeEnd::kWrongSecret);
    EXPECT_EQ(done.answerer, HandshakeEnd::kWrongSecret);
    EXPECT_EQ(done.verdict, "n") << "nothing that depends on the token is told to whoever does not know it";
    EXPECT_THAT(dials.explain(*done.dialler), AllOf(StartsWith("has another token"), HasSubstr("DDLAUNCH_TOKEN")));
}

TEST(Handshake, AnotherJobIsNamedAtBothEnds) {
    Handshake dials = dialler(knows("t", "mine"));
    Handshake answers = answerer(knows("t", "theirs"));
    const Talk done = talk(dials, answers);
    EXPECT_EQ(done.dialler, HandshakeEnd::kOtherJob);
    EXPECT_EQ(done.answerer, HandshakeEnd::kOtherJob);
    EXPECT_THAT(dials.explain(*done.dialler), StartsWith("belongs to job theirs, this one to mine"));
    EXPECT_THAT(answers.explain(*done.answerer), StartsWith("belongs to job mine, this one to theirs"));
}

TEST(Handshake, AnotherKindOfProofIsRefusedAtBothEnds) {
    const Talk done = talk(knows("t", "", 'T'), knows("t", "", 'X'));
    EXPECT_EQ(done.dialler, HandshakeEnd::kNoSecret);
    EXPECT_EQ(done.answerer, HandshakeEnd::kNoSecret);
}

TEST(Handshake, WhoUsesMungeHearsOfMunge) {
    Handshake dials = dialler(knows("t", "", kByMunge));
    EXPECT_THAT(dials.explain(HandshakeEnd::kNoSecret), StartsWith("does not authenticate with MUNGE"));
    EXPECT_THAT(dials.explain(HandshakeEnd::kWrongSecret), StartsWith("failed MUNGE authentication as this user"));
    EXPECT_THAT(std::string(proves_too_much(kByMunge)), StartsWith("authenticates with MUNGE"));
    EXPECT_THAT(std::string(proves_too_much(kByToken)), StartsWith("has a token"));
}

// Downgrade: nothing that the other end says makes a session without a proof.
TEST(Handshake, WhoeverHasNoTokenIsNotTalkedTo) {
    Handshake dials = dialler(knows("t"));
    EXPECT_EQ(dials.receive(std::string(1, kNoProofs)).end, HandshakeEnd::kNoSecret);
    EXPECT_THAT(dials.explain(HandshakeEnd::kNoSecret), StartsWith("has no token"));
    for (const char* words : {"HTTP/1.1 400 Bad Request\r\n", "{\"type\":\"welcome\"}", "\x01"}) {
        Handshake another = dialler(knows("t"));
        const auto end = another.receive(words).end;
        ASSERT_TRUE(end.has_value()) << words;
        EXPECT_NE(*end, HandshakeEnd::kProven) << words;
    }
    Handshake skipped = dialler(knows("t"));
    EXPECT_FALSE(skipped.receive(kByToken + nonce('2')).end.has_value());
    EXPECT_EQ(skipped.receive(std::string("y\0\0\0\0", 5)).end, HandshakeEnd::kWrongSecret) << "a yes without a proof";
}

TEST(Handshake, WhatWasSaidOnceIsOfNoUseLater) {
    Handshake dials = dialler(knows("t", "j"));
    Handshake answers = answerer(knows("t", "j"), '2');
    const Talk heard = talk(dials, answers);
    ASSERT_EQ(heard.answerer, HandshakeEnd::kProven);
    Handshake later = answerer(knows("t", "j"), '3');
    static_cast<void>(later.receive(without_magic(dials.greeting())));
    EXPECT_EQ(later.receive(heard.proof).end, HandshakeEnd::kWrongSecret);
    Handshake again = dialler(knows("t", "j"), '4');
    static_cast<void>(again.receive(heard.challenge));
    EXPECT_EQ(again.receive(heard.verdict).end, HandshakeEnd::kWrongSecret);
}

// Whoever answers with the agent's own words.
TEST(Handshake, AnEchoProvesNothing) {
    Handshake dials = dialler(knows("t"));
    const HandshakeStep step = dials.receive(without_magic(dials.greeting()));
    ASSERT_FALSE(step.end.has_value());
    EXPECT_EQ(dials.receive("y" + step.reply).end, HandshakeEnd::kWrongSecret);
}

// A proof made for one job, taken along to another with the same token.
TEST(Handshake, AProofHoldsForItsJobOnly) {
    Handshake dials = dialler(knows("t", "a"));
    Handshake answers = answerer(knows("t", "b"));
    std::string proof = dials.receive(answers.receive(without_magic(dials.greeting())).reply).reply;
    ASSERT_EQ(proof.at(2), 'a');
    proof[2] = 'b';
    EXPECT_EQ(answers.receive(proof).end, HandshakeEnd::kWrongSecret);
}

TEST(Handshake, PiecesOfAMessageAreWaitedFor) {
    Handshake dials = dialler(knows("t", "j"));
    Handshake answers = answerer(knows("t", "j"));
    const auto tell = [](Handshake& to, const std::string& message) {
        HandshakeStep step;
        for (std::size_t i = 0; i < message.size(); ++i) {
            EXPECT_FALSE(step.end.has_value()) << "after " << i << " of " << message.size() << " bytes";
            EXPECT_EQ(step.reply, "");
            step = to.receive(message.substr(i, 1));
        }
        return step;
    };
    const HandshakeStep challenge = tell(answers, without_magic(dials.greeting()));
    const HandshakeStep proof = tell(dials, challenge.reply);
    const HandshakeStep verdict = tell(answers, proof.reply);
    EXPECT_EQ(verdict.end, HandshakeEnd::kProven);
    EXPECT_EQ(tell(dials, verdict.reply).end, HandshakeEnd::kProven);
    EXPECT_EQ(dials.rest(), "");
}

TEST(Handshake, TheSessionsFirstBytesMayFollowAtOnce) {
    Handshake dials = dialler(knows("t"));
    Handshake answers = answerer(knows("t"));
    const std::string proof = dials.receive(answers.receive(without_magic(dials.greeting())).reply).reply;
    const HandshakeStep verdict = answers.receive(proof + "hello");
    EXPECT_EQ(answers.rest(), "hello");
    EXPECT_EQ(dials.receive(verdict.reply + "welcome").end, HandshakeEnd::kProven);
    EXPECT_EQ(dials.rest(), "welcome");
}

TEST(Handshake, LengthsHaveLimits) {
    Handshake answers = answerer(knows("t"));
    static_cast<void>(answers.receive(kByToken + nonce('1')));
    EXPECT_EQ(answers.receive("\x01\x01").end, HandshakeEnd::kNoHandshake) << "an id of 257 bytes is not waited for";
    Handshake dials = dialler(knows("t"));
    static_cast<void>(dials.receive(kByToken + nonce('2')));
    EXPECT_EQ(dials.receive(std::string("y\0\0\x01\x08", 5)).end, HandshakeEnd::kNoHandshake) << "a proof of 2049";
}

// Any change of any bit on the way ends the handshake, or leaves it waiting.
TEST(Handshake, ChangedBitsAreNoticed) {
    std::mt19937 random(7);
    for (int round = 0; round < 2000; ++round) {
        Handshake dials = dialler(knows("t", "j"));
        Handshake answers = answerer(knows("t", "j"));
        const auto changed = static_cast<unsigned>(random() % 3);
        const auto pass = [&](std::string message, unsigned number) {
            if (number == changed && !message.empty()) {
                char& byte = message[random() % message.size()];
                byte = static_cast<char>(byte ^ static_cast<char>(1U << random() % 8));
            }
            return message;
        };
        HandshakeStep step = answers.receive(pass(without_magic(dials.greeting()), 0));
        step = step.end ? step : dials.receive(pass(step.reply, 1));
        step = step.end ? step : answers.receive(pass(step.reply, 2));
        ASSERT_NE(step.end, HandshakeEnd::kProven) << "round " << round;
    }
}

TEST(Handshake, TextsAreComparedWhole) {
    EXPECT_TRUE(same_in_constant_time("", ""));
    EXPECT_TRUE(same_in_constant_time("abc", "abc"));
    EXPECT_FALSE(same_in_constant_time("abc", "abd"));
    EXPECT_FALSE(same_in_constant_time("abc", "bbc"));
    EXPECT_FALSE(same_in_constant_time("abc", "ab"));
}

}  // namespace
}  // namespace ddl::wire
