#include "net/token_credentials.hpp"

#include <sys/random.h>

#include <array>
#include <utility>

#include "net/crypto_abi.hpp"
#include "os/module.hpp"

namespace ddl::net {
namespace {

constexpr os::ModuleNeed kNeed{"ddlaunch-crypto.so", kDdlCryptoEntry, kDdlCryptoVersion, "a job with a token",
                               "libcrypto",          "libssl3",       "libssl-dev"};

// Empty if libcrypto refuses to compute it.
std::string proof_of(const DdlCryptoModule& module, const std::string& token, std::string_view text) {
    std::array<unsigned char, kDdlMacBytes> result{};
    const bool done = module.mac(token.data(), token.size(), text.data(), text.size(), result.data()) == 0;
    return done ? std::string(result.begin(), result.end()) : std::string();
}

}  // namespace

Result<std::shared_ptr<const wire::Credentials>> token_credentials(std::string token, std::string job_id) {
    const Result<const DdlCryptoModule*> module = os::load_module<DdlCryptoModule>(kNeed);
    if (!module) {
        return unexpected(module.error());
    }
    const auto prove = [&crypto = **module, token = std::move(token)](std::string_view text) {
        return proof_of(crypto, token, text);
    };
    if (prove("").empty()) {
        return fail("a job with a token needs HMAC-SHA256, which this machine's libcrypto does not compute");
    }
    return std::make_shared<const wire::Credentials>(wire::Credentials{
        wire::kByToken, std::move(job_id), prove, [prove](std::string_view text, std::string_view proof) {
            const std::string expected = prove(text);
            return !expected.empty() && wire::same_in_constant_time(expected, proof);
        }});
}

Result<void> can_use_tokens() {
    const auto credentials = token_credentials("any text of some length", "");
    return credentials ? Result<void>() : unexpected(credentials.error());
}

std::string fresh_nonce() {
    std::string bytes(wire::kNonceBytes, '\0');
    while (::getentropy(bytes.data(), bytes.size()) != 0) {  // fails only where the kernel has no random numbers yet
    }
    return bytes;
}

}  // namespace ddl::net
