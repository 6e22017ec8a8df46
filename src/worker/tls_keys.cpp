#include "worker/tls_keys.hpp"

#include <fcntl.h>
#include <sys/auxv.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>

#include "base/concat.hpp"
#include "base/store_tls.hpp"
#include "base/text.hpp"
#include "ddlaunch/store.hpp"
#include "net/tls.hpp"
#include "os/fd.hpp"
#include "wire/worker_key.hpp"
#include "worker/agent_notes.hpp"
#include "worker/keyboard_interrupt.hpp"

namespace ddl::worker {
namespace {

constexpr std::size_t kMinKeyBytes = 32;
constexpr std::size_t kMaxKeyBytes = 256;

std::string key_variable(std::string_view name) {
    const char* const value = std::getenv(std::string(name).c_str());
    return value == nullptr ? "" : value;
}

[[noreturn]] void refuse_key(std::string_view variable, std::string_view why) {
    throw ddlaunch::StoreError(ddlaunch::StoreErrc::kInvalid, concat({variable, ": ", why}));
}

std::string usable_key(std::string_view variable, std::string key) {
    if (key.size() < kMinKeyBytes || key.size() > kMaxKeyBytes) {
        refuse_key(variable, "the key must have 32 to 256 bytes");
    }
    if (const Result<void> loaded = net::load_openssl(key_variable(kBundledOpenSsl)); !loaded) {
        refuse_key(variable, loaded.error().message);
    }
    return key;
}

std::string read_key_file(const std::string& path) {
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    struct stat info {};
    if (!file || ::fstat(file.get(), &info) != 0 || !S_ISREG(info.st_mode) || info.st_uid != ::geteuid() ||
        (info.st_mode & (S_IRWXG | S_IRWXO)) != 0) {
        refuse_key(kStoreTlsKeyFile, concat({path, " must be a regular file of this user, with mode 600"}));
    }
    std::string key(kMaxKeyBytes + 1, '\0');
    const ssize_t count = ::read(file.get(), key.data(), key.size());
    key.resize(count > 0 ? static_cast<std::size_t>(count) : 0);
    return key;
}

}  // namespace

std::string store_key() {
    if (const std::string path = key_variable(kStoreTlsKeyFile); !path.empty()) {
        return usable_key(kStoreTlsKeyFile, read_key_file(path));
    }
    const std::string key = key_variable(kStoreTlsKey);
    return key.empty() ? key : usable_key(kStoreTlsKey, key);
}

bool is_store_tls_required() {
    return key_variable(kStoreTlsRequired) == "1";
}

std::string agent_store_key(const std::string& host, std::uint16_t port, const Deadline& deadline) {
    // A fully static program has no dynamic linker, and cannot load OpenSSL safely.
    if (host != key_variable("MASTER_ADDR") || ::getauxval(AT_BASE) == 0) {
        return "";
    }
    const std::optional<std::string> key = note_text(wire::store_key_note(port), deadline);
    if (!key) {
        throw_if_interrupted();
        throw ddlaunch::StoreError(
            ddlaunch::StoreErrc::kTimeout,
            concat({"store ", host_and_port(host, port), ": this node's agent has not sent the store's key in time"}));
    }
    return !key->empty() && net::load_openssl(key_variable(kBundledOpenSsl)) ? *key : "";
}

std::string checkpoint_key() {
    std::string key = key_variable(kCheckpointKey);
    if (key.empty() && !key_variable("DDLAUNCH_GENERATION").empty()) {
        const std::vector<wire::JobNote> answer = notes_with_prefix(wire::kWorkerKeyNote);
        if (answer.empty()) {
            refuse_key(kCheckpointKey,
                       "this variable is missing and the agent cannot be asked for the key, so the state cannot be "
                       "encrypted between nodes; let the wrapper around your program pass the variable on");
        }
        key = answer.front().text;
    }
    return key.empty() ? key : usable_key(kCheckpointKey, key);
}

}  // namespace ddl::worker
