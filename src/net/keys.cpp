#include "net/keys.hpp"

#include <sys/random.h>
#include <unistd.h>

#include "base/concat.hpp"
#include "base/hex_digits.hpp"
#include "net/tls.hpp"
#include "os/module.hpp"

namespace ddl::net {
namespace {

using wire::KeyKind;

constexpr std::size_t kNonceBytes = 32;

// The nonce makes each hint different, so that an observer cannot tell which connections use the same key. A hint only
// selects a key, and TLS proves it. So a client gains nothing by repeating or guessing a hint.
std::string hint_of(std::string_view key, std::string_view nonce) {
    return concat({nonce, derive_key(key, concat({"hint ", nonce}))});
}

}  // namespace

Result<void> load_encryption() {
    Result<void> loaded = load_openssl(bundled_openssl());
    if (loaded && hmac_sha256("any text of some length", "").empty()) {
        return fail("encryption needs HMAC-SHA256, which this machine's OpenSSL does not compute");
    }
    return loaded;
}

// cmake/packaging/toolchain.py gives the file its name, and says why.
std::string bundled_openssl() {
    for (const std::string& folder : os::module_folders()) {
        if (std::string path = folder + "/ddlssl.so.3"; ::access(path.c_str(), F_OK) == 0) {
            return path;
        }
    }
    return "";
}

std::string derive_key(std::string_view secret, std::string_view purpose) {
    return hex_digits(hmac_sha256(secret, concat({"key for ", purpose})));
}

std::string fresh_nonce() {
    std::string bytes(kNonceBytes, '\0');
    while (::getentropy(bytes.data(), bytes.size()) != 0) {  // It fails only while the kernel has no random numbers.
    }
    return bytes;
}

std::string fresh_job_key(std::string_view token) {
    return derive_key(token, "launch " + fresh_nonce());
}

// Returns the key of a kind that both ends know beforehand, or an empty string if this end has none.
std::string Keys::shared_key(KeyKind kind) const {
    std::string_view secret;
    if (kind == KeyKind::kToken) {
        secret = token;
    } else if (kind == KeyKind::kJob && !needs_token) {
        secret = job_key;
    } else if (kind == KeyKind::kMeeting && !needs_token) {
        secret = meeting_text;
    } else if (kind == KeyKind::kPublic && has_public_key) {
        secret = "a job that is open to all";
    }
    return secret.empty() ? "" : derive_key(secret, concat({kSessionIdentity, std::string{static_cast<char>(kind)}}));
}

std::vector<wire::KeyOffer> Keys::offers(wire::Peer server) const {
    std::vector<wire::KeyOffer> all;
    const auto offer = [this, &all](KeyKind kind) {
        if (const std::string key = shared_key(kind); !key.empty()) {
            all.push_back({kind, hint_of(key, fresh_nonce()), key});
        }
    };
    offer(KeyKind::kToken);
    offer(KeyKind::kJob);
    if (server == wire::Peer::kUnknown) {
        if (munge && !needs_token) {
            const std::string key = fresh_nonce();
            all.push_back({KeyKind::kMunge, munge->seal(key), key});
        }
        offer(KeyKind::kMeeting);
    }
    offer(KeyKind::kPublic);
    return all;
}

std::string Keys::key_of(KeyKind kind, std::string_view hint) const {
    if (kind == KeyKind::kMunge) {
        // A user's other programs make credentials too, such as Slurm's commands. Their contents are no keys.
        const std::string key = munge && !needs_token ? munge->unseal(hint) : "";
        return key.size() == kNonceBytes ? key : "";
    }
    const std::string key = shared_key(kind);
    return !key.empty() && hint == hint_of(key, hint.substr(0, kNonceBytes)) ? key : "";
}

std::unique_ptr<wire::Cipher> Keys::encrypt(wire::Cipher::End end, std::string_view key,
                                            std::string_view context) const {
    return open_tls(end, derive_key(key, concat({"offers ", context})), kSessionIdentity);
}

std::string Keys::remedy() const {
    const bool would_meet = is_gathering && !meeting_text.empty();
    return how_to_get_token +
           (would_meet ? "; until the job starts, a node with the same command and account name needs no token" : "");
}

}  // namespace ddl::net
