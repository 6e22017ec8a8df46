#include "net/tls.hpp"

#include <dlfcn.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdlib>
#include <new>
#include <span>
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
    BIO_METHOD* transport = nullptr;

    template <class Function>
    Function* find(const char* name) {
        auto* const function = reinterpret_cast<Function*>(::dlsym(library, name));
        is_complete = is_complete && function != nullptr;
        return function;
    }
    // The test for a null `library` keeps the constant initialization of the global `openssl` from calling find().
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
    DDL_OPENSSL(set_bio, SSL_set_bio);
    DDL_OPENSSL(be_client, SSL_set_connect_state);
    DDL_OPENSSL(be_server, SSL_set_accept_state);
    DDL_OPENSSL(handshake, SSL_do_handshake);
    DDL_OPENSSL(read, SSL_read);
    DDL_OPENSSL(write, SSL_write);
    DDL_OPENSSL(error_of, SSL_get_error);
    DDL_OPENSSL(clear_errors, ERR_clear_error);
    DDL_OPENSSL(pending, SSL_pending);
    DDL_OPENSSL(new_bio_method, BIO_meth_new);
    DDL_OPENSSL(set_bio_read, BIO_meth_set_read);
    DDL_OPENSSL(set_bio_write, BIO_meth_set_write);
    DDL_OPENSSL(set_bio_control, BIO_meth_set_ctrl);
    DDL_OPENSSL(new_bio, BIO_new);
    DDL_OPENSSL(set_bio_data, BIO_set_data);
    DDL_OPENSSL(get_bio_data, BIO_get_data);
    DDL_OPENSSL(set_bio_ready, BIO_set_init);
    DDL_OPENSSL(set_bio_flags, BIO_set_flags);
    DDL_OPENSSL(clear_bio_flags, BIO_clear_flags);
    DDL_OPENSSL(sha256, EVP_sha256);
    DDL_OPENSSL(hmac, HMAC);
#undef DDL_OPENSSL
};

// Only set_up_openssl() writes this object, and it runs only once.
constinit OpenSsl openssl;

// OpenSSL reads and writes through a BIO of our own, which works directly on the memory of the current call's
// arguments. OpenSSL's memory BIOs would copy each byte twice more, and would keep their buffers for as long as the
// connection lasts.
class Tls final : public wire::Cipher {
public:
    Tls(End end, std::string_view key, std::string_view identity)
        : key_(key),
          identity_(identity),
          ssl_(openssl.new_ssl(end == End::kClient ? openssl.client_context : openssl.server_context)) {
        BIO* const bio = ssl_ == nullptr ? nullptr : openssl.new_bio(openssl.transport);
        if (bio != nullptr) {
            openssl.set_bio_data(bio, this);
            openssl.set_bio_ready(bio, 1);
            // From here on, `ssl_` owns the BIO.
            openssl.set_bio(ssl_, bio, bio);
            (end == End::kClient ? openssl.be_client : openssl.be_server)(ssl_);
            // The client verifies the peer but trusts no certificate authority. So it refuses a server that offers a
            // certificate instead of using the pre-shared key.
            openssl.set_verify(ssl_, end == End::kClient ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, nullptr);
        }
        has_failed_ = bio == nullptr || openssl.set_data(ssl_, 0, this) != 1;
    }
    Tls(const Tls&) = delete;
    Tls& operator=(const Tls&) = delete;
    ~Tls() override {
        openssl.free_ssl(ssl_);
    }

    std::string encrypt(std::string_view text) override {
        std::string bytes;
        encrypt_onto(text, bytes);
        return bytes;
    }

    void encrypt_onto(std::string_view text, std::string& bytes) override {
        input_ = {};
        output_ = &bytes;
        if (is_open_) {
            write(text);
        } else {
            held_ += text;
            shake_hands();
        }
    }

    bool decrypt(std::string_view bytes, std::string& text, std::string& reply) override {
        std::span<char> no_room;
        return decrypt_into(bytes, no_room, text, reply);
    }

    bool decrypt_into(std::string_view bytes, std::span<char>& room, std::string& rest, std::string& reply) override {
        is_server_plain_ = !is_open_ && bytes == wire::kNoTlsHere;
        input_ = bytes;
        output_ = &reply;
        shake_hands();
        // The array is left uninitialised, because it is written before it is read.
        std::array<char, kRecordBytes> record;
        // Stop as soon as nothing is left. OpenSSL does not read ahead, so a further call would only allocate a buffer
        // in vain.
        while (is_open_ && !has_failed_ && (!input_.empty() || openssl.pending(ssl_) > 0)) {
            if (room.empty()) {
                rest.append(record.data(), read(record));
            } else {
                room = room.subspan(read(room));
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

    // OpenSSL calls the following three functions through the BIO. BIO_meth_new(3) describes them.
    static int bio_read(BIO* bio, char* bytes, int room) {
        Tls& self = *static_cast<Tls*>(openssl.get_bio_data(bio));
        if (self.input_.empty()) {
            openssl.set_bio_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY);
            return -1;
        }
        openssl.clear_bio_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY);
        const std::size_t count = self.input_.copy(bytes, static_cast<std::size_t>(room));
        self.input_.remove_prefix(count);
        return static_cast<int>(count);
    }

    // An exception must not pass through OpenSSL's C code, so finish_call() throws it again.
    static int bio_write(BIO* bio, const char* bytes, int count) {
        Tls& self = *static_cast<Tls*>(openssl.get_bio_data(bio));
        try {
            self.output_->append(bytes, static_cast<std::size_t>(count));
            return count;
        } catch (const std::bad_alloc&) {
            self.is_out_of_memory_ = true;
            return -1;
        }
    }

    static long bio_control(BIO* /*bio*/, int command, long /*number*/, void* /*pointer*/) {
        return command == BIO_CTRL_FLUSH ? 1 : 0;
    }

private:
    void shake_hands() {
        if (is_open_ || has_failed_) {
            return;
        }
        openssl.clear_errors();
        const int result = openssl.handshake(ssl_);
        finish_call(result);
        is_open_ = result == 1;
        if (is_open_) {
            write(std::exchange(held_, {}));
        }
    }

    // Decrypts at most one record into `text`, and returns the number of bytes that it has written.
    std::size_t read(std::span<char> text) {
        openssl.clear_errors();
        const int got = openssl.read(ssl_, text.data(), static_cast<int>(std::min(text.size(), kRecordBytes)));
        finish_call(got);
        return static_cast<std::size_t>(std::max(got, 0));
    }

    void write(std::string_view text) {
        // A record of TLS 1.3 with AES-GCM adds a header, a content type and a tag to its text.
        constexpr std::size_t kRecordOverhead = SSL3_RT_HEADER_LENGTH + 1 + EVP_GCM_TLS_TAG_LEN;
        // SSL_write() takes the size as an int.
        constexpr std::size_t kMaxBytesPerCall = 1024 * kRecordBytes;
        const std::size_t records = (text.size() + kRecordBytes - 1) / kRecordBytes;
        output_->reserve(output_->size() + text.size() + records * kRecordOverhead);
        for (std::size_t at = 0; at < text.size() && !has_failed_; at += kMaxBytesPerCall) {
            const std::string_view piece = text.substr(at, kMaxBytesPerCall);
            openssl.clear_errors();
            finish_call(openssl.write(ssl_, piece.data(), static_cast<int>(piece.size())));
        }
    }

    // Checks the result of an OpenSSL call. After an error it clears the thread's error queue, which the user's program
    // shares if it uses OpenSSL too.
    void finish_call(int result) {
        if (is_out_of_memory_ || (result <= 0 && openssl.error_of(ssl_, result) != SSL_ERROR_WANT_READ)) {
            has_failed_ = true;
            openssl.clear_errors();
        }
        if (is_out_of_memory_) {
            throw std::bad_alloc();
        }
    }

    std::string key_;
    std::string_view identity_;
    SSL* ssl_;
    // These two members refer to the arguments of the current call: the received bytes that OpenSSL has not read yet,
    // and the string that takes the bytes to send.
    std::string_view input_;
    std::string* output_ = nullptr;
    std::string held_;
    bool is_open_ = false;
    bool has_failed_ = false;
    bool is_out_of_memory_ = false;
    bool is_server_plain_ = false;
};

BIO_METHOD* make_transport() {
    BIO_METHOD* const method = openssl.new_bio_method(BIO_TYPE_SOURCE_SINK, "ddlaunch");
    const bool is_made = method != nullptr && openssl.set_bio_read(method, Tls::bio_read) == 1 &&
                         openssl.set_bio_write(method, Tls::bio_write) == 1 &&
                         openssl.set_bio_control(method, Tls::bio_control) == 1;
    return is_made ? method : nullptr;
}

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
    openssl.transport = make_transport();
    if (openssl.client_context == nullptr || openssl.server_context == nullptr || openssl.transport == nullptr) {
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

#else  // Jobs of one node need no OpenSSL, so the build goes on without its headers.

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
