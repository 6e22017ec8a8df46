#include "net/tls.hpp"

#include <dlfcn.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

#include "base/concat.hpp"

namespace ddl::net {
namespace {

// From <openssl/ssl.h>, <openssl/tls1.h> and <openssl/crypto.h>; the same in 1.1.1 and 3.
constexpr int kCtrlMode = 33;
constexpr long kModeReleaseBuffers = 0x10;
constexpr int kCtrlSetGroups = 92;
constexpr int kCtrlSetMinVersion = 123;
constexpr long kTls13 = 0x0304;
constexpr int kVerifyPeer = 1;
constexpr int kErrorWantRead = 2;
constexpr std::uint64_t kInitNoAtExit = 0x80000;

constexpr std::size_t kRecordBytes = 16384;  // of text in one TLS record

using ClientKeyCallback = unsigned (*)(void*, const char*, char*, unsigned, unsigned char*, unsigned);
using ServerKeyCallback = unsigned (*)(void*, const char*, unsigned char*, unsigned);

// Every object of OpenSSL is a void* here.
struct OpenSsl {
    int (*init)(std::uint64_t, const void*);
    const void* (*method)();
    void* (*new_context)(const void*);
    long (*control)(void*, int, long, void*);
    int (*set_suites)(void*, const char*);
    int (*set_tickets)(void*, std::size_t);
    void (*set_verify)(void*, int, void*);
    void (*set_client_key)(void*, ClientKeyCallback);
    void (*set_server_key)(void*, ServerKeyCallback);
    void* (*new_ssl)(void*);
    void (*free_ssl)(void*);
    int (*set_data)(void*, int, void*);
    void* (*get_data)(const void*, int);
    void (*set_buffers)(void*, void*, void*);
    void (*be_client)(void*);
    void (*be_server)(void*);
    int (*handshake)(void*);
    int (*read)(void*, void*, int);
    int (*write)(void*, const void*, int);
    int (*error_of)(const void*, int);
    void (*clear_errors)();
    const void* (*memory_buffer)();
    void* (*new_buffer)(const void*);
    int (*read_buffer)(void*, void*, int);
    int (*write_buffer)(void*, const void*, int);
    std::size_t (*buffered)(void*);
    const void* (*sha256)();
    unsigned char* (*hmac)(const void*, const void*, int, const void*, std::size_t, void*, unsigned*);
    void* client_context;
    void* server_context;
};

OpenSsl openssl;  // written once, by set_up_openssl()

class Tls final : public wire::Cipher {
public:
    Tls(End end, std::string_view key, std::string_view identity)
        : key_(key),
          identity_(identity),
          ssl_(openssl.new_ssl(end == End::kClient ? openssl.client_context : openssl.server_context)) {
        if (ssl_ != nullptr) {
            input_ = openssl.new_buffer(openssl.memory_buffer());
            output_ = openssl.new_buffer(openssl.memory_buffer());
            openssl.set_buffers(ssl_, input_, output_);  // which it owns from now on
            (end == End::kClient ? openssl.be_client : openssl.be_server)(ssl_);
            // No authority is trusted, so a client refuses a server that offers a certificate instead of the key.
            openssl.set_verify(ssl_, end == End::kClient ? kVerifyPeer : 0, nullptr);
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
        std::array<char, kRecordBytes> record;  // not initialised: it is written before it is read
        while (!bytes.empty() && !has_failed_) {
            const int count = static_cast<int>(std::min(bytes.size(), kRecordBytes));
            has_failed_ = openssl.write_buffer(input_, bytes.data(), count) != count;
            bytes.remove_prefix(static_cast<std::size_t>(count));
            shake_hands(reply);
            // OpenSSL does not read ahead, and each call takes a whole record. One more would allocate in vain.
            for (int got = 1; is_open_ && !has_failed_ && got > 0 && openssl.buffered(input_) > 0;) {
                openssl.clear_errors();
                got = openssl.read(ssl_, record.data(), static_cast<int>(record.size()));
                text.append(record.data(), static_cast<std::size_t>(std::max(got, 0)));
                finish_call(got, reply);
            }
        }
        return !has_failed_;
    }

    static unsigned client_key(void* ssl, const char* /*hint*/, char* identity, unsigned /*room*/, unsigned char* key,
                               unsigned key_room) {
        const Tls& self = *static_cast<const Tls*>(openssl.get_data(ssl, 0));
        identity[self.identity_.copy(identity, self.identity_.size())] = '\0';  // there is room for at least 128
        return server_key(ssl, identity, key, key_room);
    }

    // 0 refuses the client.
    static unsigned server_key(void* ssl, const char* identity, unsigned char* key, unsigned key_room) {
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

    // A record at a time, since OpenSSL's memory buffers never shrink.
    void write(std::string_view text, std::string& bytes) {
        for (std::size_t at = 0; at < text.size() && !has_failed_; at += kRecordBytes) {
            const std::string_view record = text.substr(at, kRecordBytes);
            openssl.clear_errors();
            finish_call(openssl.write(ssl_, record.data(), static_cast<int>(record.size())), bytes);
        }
    }

    // The thread's error queue is also the program's, so it is left empty.
    void finish_call(int result, std::string& bytes) {
        if (result <= 0 && openssl.error_of(ssl_, result) != kErrorWantRead) {
            has_failed_ = true;
            openssl.clear_errors();
        }
        std::array<char, 2 * kRecordBytes> piece;  // not initialised: it is written before it is read
        for (int got = 1; got > 0;) {
            got = openssl.read_buffer(output_, piece.data(), static_cast<int>(piece.size()));
            bytes.append(piece.data(), static_cast<std::size_t>(std::max(got, 0)));
        }
    }

    std::string key_;
    std::string_view identity_;
    void* ssl_;
    void* input_ = nullptr;
    void* output_ = nullptr;
    std::string held_;
    bool is_open_ = false;
    bool has_failed_ = false;
};

// libcrypto's functions are found through libssl, which links it.
bool find_functions(void* library) {
    bool has_all = true;
    const auto find = [library, &has_all]<class Function>(Function*& function, const char* name) {
        function = reinterpret_cast<Function*>(::dlsym(library, name));
        has_all &= function != nullptr;
    };
    find(openssl.init, "OPENSSL_init_ssl");
    find(openssl.method, "TLS_method");
    find(openssl.new_context, "SSL_CTX_new");
    find(openssl.control, "SSL_CTX_ctrl");
    find(openssl.set_suites, "SSL_CTX_set_ciphersuites");
    find(openssl.set_tickets, "SSL_CTX_set_num_tickets");
    find(openssl.set_verify, "SSL_set_verify");
    find(openssl.set_client_key, "SSL_CTX_set_psk_client_callback");
    find(openssl.set_server_key, "SSL_CTX_set_psk_server_callback");
    find(openssl.new_ssl, "SSL_new");
    find(openssl.free_ssl, "SSL_free");
    find(openssl.set_data, "SSL_set_ex_data");
    find(openssl.get_data, "SSL_get_ex_data");
    find(openssl.set_buffers, "SSL_set_bio");
    find(openssl.be_client, "SSL_set_connect_state");
    find(openssl.be_server, "SSL_set_accept_state");
    find(openssl.handshake, "SSL_do_handshake");
    find(openssl.read, "SSL_read");
    find(openssl.write, "SSL_write");
    find(openssl.error_of, "SSL_get_error");
    find(openssl.clear_errors, "ERR_clear_error");
    find(openssl.memory_buffer, "BIO_s_mem");
    find(openssl.new_buffer, "BIO_new");
    find(openssl.read_buffer, "BIO_read");
    find(openssl.write_buffer, "BIO_write");
    find(openssl.buffered, "BIO_ctrl_pending");
    find(openssl.sha256, "EVP_sha256");
    find(openssl.hmac, "HMAC");
    return has_all;
}

void* make_context() {
    void* const context = openssl.new_context(openssl.method());
    if (context == nullptr || openssl.control(context, kCtrlSetMinVersion, kTls13, nullptr) != 1 ||
        openssl.set_suites(context, "TLS_AES_128_GCM_SHA256") != 1 || openssl.set_tickets(context, 0) != 1) {
        return nullptr;
    }
    openssl.control(context, kCtrlMode, kModeReleaseBuffers, nullptr);
    openssl.set_client_key(context, Tls::client_key);
    openssl.set_server_key(context, Tls::server_key);
    return context;
}

// A coordinator shakes hands with every node, and P-384 costs it ten times as much as X25519. Servers keep the groups
// that the machine's configuration allows, and ask for another if the first is not among them. A list with a name that
// this release does not know is refused whole.
void offer_cheap_group_first(void* context) {
    for (std::string groups :
         {"X25519MLKEM768:X25519:P-256:P-384:P-521:SecP256r1MLKEM768:SecP384r1MLKEM1024", "X25519:P-256:P-384:P-521"}) {
        if (openssl.control(context, kCtrlSetGroups, 0, groups.data()) == 1) {
            break;
        }
    }
    openssl.clear_errors();
}

// Returns what is wrong; empty: nothing.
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
    // Without its exit handler: a store's thread still serves while the program exits.
    if (!find_functions(library) || openssl.init(kInitNoAtExit, nullptr) != 1) {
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
    std::array<char, 32> mac{};
    const bool is_done = openssl.hmac(openssl.sha256(), key.data(), static_cast<int>(key.size()), text.data(),
                                      text.size(), mac.data(), nullptr) != nullptr;
    return is_done ? std::string(mac.data(), mac.size()) : std::string();
}

}  // namespace ddl::net
