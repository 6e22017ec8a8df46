// ddlaunch-crypto.so: HMAC-SHA256 by OpenSSL's libcrypto, for agents that prove a token to each other.
//
// Loaded by net/token_credentials in jobs that have a token. See net/crypto_abi.hpp for the contract.

#include <climits>

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "net/crypto_abi.hpp"

namespace {

int mac(const char* key, std::size_t key_size, const char* text, std::size_t size, unsigned char* result) {
    unsigned length = 0;
    const bool done =
        key_size <= INT_MAX && HMAC(EVP_sha256(), key, static_cast<int>(key_size),
                                    reinterpret_cast<const unsigned char*>(text), size, result, &length) != nullptr;
    return done && length == kDdlMacBytes ? 0 : -1;
}

constexpr DdlCryptoModule kModule = {kDdlCryptoVersion, &mac};

}  // namespace

extern "C" __attribute__((visibility("default"))) const void* ddlaunch_crypto_module() {
    return &kModule;
}
