#include "net/token_credentials.hpp"

#include <sys/random.h>
#include <unistd.h>

#include <utility>

#include "base/concat.hpp"
#include "base/hex_digits.hpp"
#include "net/tls.hpp"
#include "os/module.hpp"

namespace ddl::net {

std::string bundled_openssl() {
    for (const std::string& folder : os::module_folders()) {
        if (std::string path = folder + "/libssl.so.3"; ::access(path.c_str(), F_OK) == 0) {
            return path;
        }
    }
    return "";
}

Result<std::shared_ptr<const wire::Credentials>> token_credentials(std::string token, std::string job_id) {
    if (const Result<void> usable = can_use_tokens(); !usable) {
        return fail("a job with a token is encrypted: " + usable.error().message);
    }
    const auto encrypt = [key = derive_key(token, kSessionIdentity)](wire::Cipher::End end) {
        return open_tls(end, key, kSessionIdentity);
    };
    const auto prove = [token = std::move(token)](std::string_view text) {
        return hmac_sha256(token, text);
    };
    const auto holds = [prove](std::string_view text, std::string_view proof) {
        const std::string expected = prove(text);
        return !expected.empty() && wire::same_in_constant_time(expected, proof);
    };
    return std::make_shared<const wire::Credentials>(
        wire::Credentials{wire::kByToken, std::move(job_id), prove, holds, encrypt});
}

Result<void> can_use_tokens() {
    Result<void> loaded = load_openssl(bundled_openssl());
    if (loaded && hmac_sha256("any text of some length", "").empty()) {
        return fail("encryption needs HMAC-SHA256, which this machine's OpenSSL does not compute");
    }
    return loaded;
}

// No proof of a handshake is for a text that begins like this one.
std::string derive_key(std::string_view token, std::string_view purpose) {
    return hex_digits(hmac_sha256(token, concat({"key for ", purpose})));
}

std::string fresh_nonce() {
    std::string bytes(wire::kNonceBytes, '\0');
    while (::getentropy(bytes.data(), bytes.size()) != 0) {  // fails only where the kernel has no random numbers yet
    }
    return bytes;
}

}  // namespace ddl::net
