// What the launcher and the loadable module ddlaunch-crypto.so know of each other: one function of OpenSSL's libcrypto.
//
// Included by src/modules/crypto.cpp and by net/token_credentials. Plain C types only, so that both sides may bring
// their own C++ library; nothing throws across. The function keeps nothing and may be called at any time.
#pragma once

#include <cstddef>
#include <cstdint>

extern "C" {

constexpr std::uint32_t kDdlCryptoVersion = 1;
constexpr char kDdlCryptoEntry[] = "ddlaunch_crypto_module";
constexpr std::size_t kDdlMacBytes = 32;

struct DdlCryptoModule {
    std::uint32_t version;  // kDdlCryptoVersion; first in every version
    // HMAC-SHA256 of the text, kDdlMacBytes long. 0: done.
    int (*mac)(const char* key, std::size_t key_size, const char* text, std::size_t size, unsigned char* result);
};
}
