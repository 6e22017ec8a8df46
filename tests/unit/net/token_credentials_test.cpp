// What follows from a token: proofs and keys.
#include "net/token_credentials.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace ddl::net {
namespace {

std::string hex(std::string_view bytes) {
    constexpr std::string_view kDigits = "0123456789abcdef";
    std::string text;
    for (const char c : bytes) {
        text += kDigits[static_cast<unsigned char>(c) >> 4U];
        text += kDigits[static_cast<unsigned char>(c) & 15U];
    }
    return text;
}

TEST(TokenCredentials, AreHmacSha256) {
    const auto credentials = token_credentials("Jefe", "j");
    ASSERT_TRUE(credentials) << credentials.error().message;
    EXPECT_EQ((*credentials)->job_id, "j");
    const std::string text = "what do ya want for nothing?";  // RFC 4231, test case 2
    const std::string proof = (*credentials)->prove(text);
    EXPECT_EQ(hex(proof), "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843");
    EXPECT_TRUE((*credentials)->holds(text, proof));
    EXPECT_FALSE((*credentials)->holds(text + " ", proof));
    EXPECT_FALSE((*credentials)->holds(text, ""));
    EXPECT_FALSE((*credentials)->holds(text, proof.substr(1)));
}

TEST(TokenCredentials, ALongTokenCountsWhole) {
    const auto one = token_credentials(std::string(4096, 'x') + "a", "");
    const auto other = token_credentials(std::string(4096, 'x') + "b", "");
    ASSERT_TRUE(one && other);
    EXPECT_FALSE((*one)->holds("text", (*other)->prove("text")));
}

TEST(TokenCredentials, KeysDifferByTokenAndPurpose) {
    ASSERT_TRUE(can_use_tokens());
    EXPECT_EQ(derive_key("t", "p"), "5defd4b8a6e7fff0c2c6e1bc5bb5d7e4dcf08f1b4f16c76bd8cd26133d1cc0bc");
    EXPECT_NE(derive_key("t", "p"), derive_key("u", "p"));
    EXPECT_NE(derive_key("t", "p"), derive_key("t", "q"));
}

TEST(Nonce, IsFreshAndWhole) {
    const std::string one = fresh_nonce();
    EXPECT_EQ(one.size(), wire::kNonceBytes);
    EXPECT_NE(one, fresh_nonce());
}

}  // namespace
}  // namespace ddl::net
