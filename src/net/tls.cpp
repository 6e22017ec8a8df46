#include "net/tls.hpp"

#include <dlfcn.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdlib>
#include <utility>

#include "base/concat.hpp"
#include "wire/first_bytes.hpp"

#ifndef DDLAUNCH_WITHOUT_OPENSSL
#include <openssl/err.h>
#include <openssl/hmac.h>
#include <openssl/ssl.h>

namespace ddl::net {
namespace {

constexpr std::size_t kRecordBytes = SSL3_RT_MAX_PLAIN_LENGTH;

// Holds the OpenSSL functions that are looked up at run time. Their signatures are the same in OpenSSL 1.1.1 and 3. The
// functions of libcrypto are found through the handle of libssl, which links libcrypto.
struct OpenSsl {
    void* library = nullptr;
    bool is_complete = true;
    SSL_CTX* client_context = nullptr;
    SSL_CTX* server_context = nullptr;

    template <class Function>
    Function* find(const char* name) {
        auto* const function = reinterpret_cast<Function*>(::dlsym(library, name));
        is_complete = is_complete && function != nullptr;
        return function;
    }
    // The test for a null `library` keeps the constant initialization of the global `openssl` from calling find().
    // clang 14 instantiates that template too late to use it in a constant expression.
#define DDL_OPENSSL(member, function) \
    std::add_pointer_t<decltype(function)> member = library == nullptr ? nullptr : find<decltype(function)>(#function)
    DDL_OPENSSL(init, OPENSSL_init_ssl);
    DDL_OPENSSL(method, TLS_method);
    DDL_OPENSSL(new_context, SSL_CTX_new);
    DDL_OPENSSL(control, SSL_CTX_ctrl);
    DDL_OPENSSL(set_suites, SSL_CTX_set_ciphersuites);
    DDL_OPENSSL(set_tickets, SSL_CTX_set_num_tickets);
    DDL_OPENSSL(set_verify, SSL_set_verify);
    DDL_OPENSSL(set_client_key, SSL_CTX_set_psk_client_callback);
    DDL_OPENSSL(set_server_key, SSL_CTX_set_psk_server_callback);
    DDL_OPENSSL(new_ssl, SSL_new);
    DDL_OPENSSL(free_ssl, SSL_free);
    DDL_OPENSSL(set_data, SSL_set_ex_data);
    DDL_OPENSSL(get_data, SSL_get_ex_data);
    DDL_OPENSSL(set_buffers, SSL_set_bio);
    DDL_OPENSSL(be_client, SSL_set_connect_state);
    DDL_OPENSSL(be_server, SSL_set_accept_state);
    DDL_OPENSSL(handshake, SSL_do_handshake);
    DDL_OPENSSL(read, SSL_read);
    DDL_OPENSSL(write, SSL_write);
    DDL_OPENSSL(error_of, SSL_get_error);
    DDL_OPENSSL(clear_errors, ERR_clear_error);
    DDL_OPENSSL(memory_buffer, BIO_s_mem);
    DDL_OPENSSL(new_buffer, BIO_new);
    DDL_OPENSSL(read_buffer, BIO_read);
    DDL_OPENSSL(write_buffer, BIO_write);
    DDL_OPENSSL(buffered, BIO_ctrl_pending);
    DDL_OPENSSL(sha256, EVP_sha256);
    DDL_OPENSSL(hmac, HMAC);
#undef DDL_OPENSSL
};

// Only set_up_openssl() writes this object, and it runs only once.
constinit OpenSsl openssl;

class Tls final : public wire::Cipher {
public:
    Tls(End end, std::string_view key, std::string_view identity)
        : key_(key),
          identity_(identity),
          ssl_(openssl.new_ssl(end == End::kClient ? openssl.client_context : openssl.server_context)) {
        if (ssl_ != nullptr) {
            input_ = openssl.new_buffer(openssl.memory_buffer());
            output_ = openssl.new_buffer(openssl.memory_buffer());
            // From here on, `ssl_` owns both buffers.
            openssl.set_buffers(ssl_, input_, output_);
            (end == End::kClient ? openssl.be_client : openssl.be_server)(ssl_);
            // The client verifies the peer but trusts no certificate authority. So it refuses a server that offers a
            // certificate instead of using the pre-shared key.
            openssl.set_verify(ssl_, end == End::kClient ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, nullptr);
        }
        has_failed_ = input_ == nullptr || output_ == nullptr || openssl.set_data(ssl_, 0, this) != 1;
    }
    Tls(const Tls&) = delete;
    Tls& operator=(const Tls&) = delete;
    ~Tls() override {
        openssl.free_ssl(ssl_);
    }

    std::string encrypt(std::string_view text) override {
        std::string bytes;
        if (!is_open_) {
            held_ += text;
            shake_hands(bytes);
        } else {
            write(text, bytes);
        }
        return bytes;
    }

    bool decrypt(std::string_view bytes, std::string& text, std::string& reply) override {
        is_server_plain_ = !is_open_ && bytes == wire::kNoTlsHere;
        // The array is left uninitialised, because it is written before it is read.
        std::array<char, kRecordBytes> record;
        while (!bytes.empty() && !has_failed_) {
            const int count = static_cast<int>(std::min(bytes.size(), kRecordBytes));
            has_failed_ = openssl.write_buffer(input_, bytes.data(), count) != count;
            bytes.remove_prefix(static_cast<std::size_t>(count));
            shake_hands(reply);
            // Stop as soon as the input buffer is empty. OpenSSL does not read ahead and each SSL_read() returns a
            // whole record, so nothing is left inside it, and a further call would only allocate a buffer in vain.
            for (int got = 1; is_open_ && !has_failed_ && got > 0 && openssl.buffered(input_) > 0;) {
                openssl.clear_errors();
                got = openssl.read(ssl_, record.data(), static_cast<int>(record.size()));
                text.append(record.data(), static_cast<std::size_t>(std::max(got, 0)));
                finish_call(got, reply);
            }
        }
        return !has_failed_;
    }

    [[nodiscard]] bool is_server_plain() const override {
        return is_server_plain_;
    }

    static unsigned client_key(SSL* ssl, const char* /*hint*/, char* identity, unsigned /*room*/, unsigned char* key,
                               unsigned key_room) {
        const Tls& self = *static_cast<const Tls*>(openssl.get_data(ssl, 0));
        // The identity fits, because OpenSSL provides room for at least 128 characters.
        identity[self.identity_.copy(identity, self.identity_.size())] = '\0';
        return server_key(ssl, identity, key, key_room);
    }

    // OpenSSL calls this function to get the key for a client's identity. It returns the key's size, or 0 to refuse the
    // client.
    static unsigned server_key(SSL* ssl, const char* identity, unsigned char* key, unsigned key_room) {
        const Tls& self = *static_cast<const Tls*>(openssl.get_data(ssl, 0));
        if (identity == nullptr || identity != self.identity_ || self.key_.size() > key_room) {
            return 0;
        }
        std::copy(self.key_.begin(), self.key_.end(), key);
        return static_cast<unsigned>(self.key_.size());
    }

private:
    void shake_hands(std::string& bytes) {
        if (is_open_ || has_failed_) {
            return;
        }
        openssl.clear_errors();
        const int result = openssl.handshake(ssl_);
        finish_call(result, bytes);
        is_open_ = result == 1;
        if (is_open_) {
            write(std::exchange(held_, {}), bytes);
        }
    }

    // Encrypts `text` and appends the result to `bytes`. It does so one record at a time, because OpenSSL's memory
    // buffers never shrink and would otherwise grow to the size of the whole text.
    void write(std::string_view text, std::string& bytes) {
        for (std::size_t at = 0; at < text.size() && !has_failed_; at += kRecordBytes) {
            const std::string_view record = text.substr(at, kRecordBytes);
            openssl.clear_errors();
            finish_call(openssl.write(ssl_, record.data(), static_cast<int>(record.size())), bytes);
        }
        // After a large write, replace the output buffer. Otherwise each of a store's many connections would keep a
        // buffer as large as a record. SSL_set_bio(3) frees only the buffer that it replaces.
        constexpr std::size_t kWorthFreeing = 2048;
        if (BIO* const fresh = text.size() > kWorthFreeing ? openssl.new_buffer(openssl.memory_buffer()) : nullptr) {
            output_ = fresh;
            openssl.set_buffers(ssl_, input_, output_);
        }
    }

    // Checks the result of an OpenSSL call, and appends the pending output to `bytes`. After an error it clears the
    // thread's error queue, which the user's program shares if it uses OpenSSL too.
    void finish_call(int result, std::string& bytes) {
        if (result <= 0 && openssl.error_of(ssl_, result) != SSL_ERROR_WANT_READ) {
            has_failed_ = true;
            openssl.clear_errors();
        }
        // The array is left uninitialised, because it is written before it is read.
        std::array<char, 2 * kRecordBytes> piece;
        for (int got = 1; got > 0;) {
            got = openssl.read_buffer(output_, piece.data(), static_cast<int>(piece.size()));
            bytes.append(piece.data(), static_cast<std::size_t>(std::max(got, 0)));
        }
    }

    std::string key_;
    std::string_view identity_;
    SSL* ssl_;
    BIO* input_ = nullptr;
    BIO* output_ = nullptr;
    std::string held_;
    bool is_open_ = false;
    bool has_failed_ = false;
    bool is_server_plain_ = false;
};

SSL_CTX* make_context() {
    SSL_CTX* const context = openssl.new_context(openssl.method());
    if (context == nullptr || openssl.control(context, SSL_CTRL_SET_MIN_PROTO_VERSION, TLS1_3_VERSION, nullptr) != 1 ||
        openssl.set_suites(context, "TLS_AES_128_GCM_SHA256") != 1 || openssl.set_tickets(context, 0) != 1) {
        return nullptr;
    }
    openssl.control(context, SSL_CTRL_MODE, SSL_MODE_RELEASE_BUFFERS, nullptr);
    openssl.set_client_key(context, Tls::client_key);
    openssl.set_server_key(context, Tls::server_key);
    return context;
}

// Makes the client offer a cheap key exchange first. A coordinator performs a handshake with every node, and P-384
// costs it ten times as much as X25519. Servers keep the groups that the machine's configuration allows, and ask for
// another group if the first is not among them. The second list is a fallback, because OpenSSL rejects a whole list if
// it does not know one of the names.
void offer_cheap_group_first(SSL_CTX* context) {
    for (std::string groups :
         {"X25519MLKEM768:X25519:P-256:P-384:P-521:SecP256r1MLKEM768:SecP384r1MLKEM1024", "X25519:P-256:P-384:P-521"}) {
        if (openssl.control(context, SSL_CTRL_SET_GROUPS_LIST, 0, groups.data()) == 1) {
            break;
        }
    }
    openssl.clear_errors();
}

// Loads and configures OpenSSL. Returns an error message, or an empty string on success.
std::string set_up_openssl(const char* bundled) {
    void* library = nullptr;
    for (const char* name : {"libssl.so.3", "libssl.so.1.1", bundled}) {
        if (library == nullptr && *name != '\0') {
            library = ::dlopen(name, RTLD_NOW | RTLD_LOCAL);
        }
    }
    if (library == nullptr) {
        return "neither libssl.so.3 nor libssl.so.1.1 can be loaded; try: apt-get install libssl3";
    }
    openssl = {library};
    // OpenSSL's exit handler is disabled, because a store's thread may still use TLS while the program exits.
    if (!openssl.is_complete || openssl.init(OPENSSL_INIT_NO_ATEXIT, nullptr) != 1) {
        return "this machine's libssl has no TLS 1.3 with pre-shared keys";
    }
    openssl.client_context = make_context();
    openssl.server_context = make_context();
    if (openssl.client_context == nullptr || openssl.server_context == nullptr) {
        return "this machine's libssl is configured to refuse TLS 1.3 with AES-128-GCM";
    }
    offer_cheap_group_first(openssl.client_context);
    return "";
}

}  // namespace

Result<void> load_openssl(const std::string& bundled) {
    static const std::string error = set_up_openssl(bundled.c_str());
    if (!error.empty()) {
        return fail(concat({"encryption needs OpenSSL, but ", error}));
    }
    return {};
}

std::unique_ptr<wire::Cipher> open_tls(wire::Cipher::End end, std::string_view key, std::string_view identity) {
    return std::make_unique<Tls>(end, key, identity);
}

std::string hmac_sha256(std::string_view key, std::string_view text) {
    std::array<unsigned char, 32> mac{};
    const bool is_done =
        openssl.hmac(openssl.sha256(), key.data(), static_cast<int>(key.size()),
                     reinterpret_cast<const unsigned char*>(text.data()), text.size(), mac.data(), nullptr) != nullptr;
    return is_done ? std::string(mac.begin(), mac.end()) : std::string();
}

}  // namespace ddl::net

#else  // Jobs without a token need no OpenSSL, so the build goes on without its headers.

ddl::Result<void> ddl::net::load_openssl(const std::string& /*bundled*/) {
    return fail("encryption needs OpenSSL, but ddlaunch was built without its headers; install libssl-dev and rebuild");
}

std::unique_ptr<ddl::wire::Cipher> ddl::net::open_tls(wire::Cipher::End, std::string_view, std::string_view) {
    std::abort();
}

std::string ddl::net::hmac_sha256(std::string_view, std::string_view) {
    std::abort();
}

#endif
