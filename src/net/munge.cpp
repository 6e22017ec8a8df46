#include "net/munge.hpp"

#include <cstdlib>
#include <utility>

#include "os/module.hpp"

namespace ddl::net {

std::optional<Munge> Munge::open() {
    const auto library = os::SharedLibrary::open("libmunge.so.2");
    Munge munge;
    const bool is_complete =
        library && library->find("munge_encode", munge.encode_) && library->find("munge_decode", munge.decode_) &&
        library->find("munge_ctx_create", munge.create_context_) && library->find("munge_ctx_set", munge.set_option_) &&
        library->find("munge_ctx_destroy", munge.destroy_context_);
    const std::optional<Opened> own = is_complete ? munge.decode(munge.encode("ddlaunch", nullptr)) : std::nullopt;
    if (!own) {
        return std::nullopt;
    }
    munge.user_ = own->sealed_by;
    return munge;
}

std::string Munge::seal(std::string_view secret) const {
    constexpr int kUidRestriction = 9;  // MUNGE_OPT_UID_RESTRICTION
    void* const context = create_context_();
    if (context == nullptr) {
        return "";
    }
    std::string credential = set_option_(context, kUidRestriction, user_) == 0 ? encode(secret, context) : "";
    destroy_context_(context);
    return credential;
}

std::string Munge::unseal(std::string_view credential) const {
    const std::optional<Opened> opened = decode(std::string(credential));
    return opened && opened->sealed_by == user_ ? opened->secret : "";
}

std::string Munge::encode(std::string_view secret, void* context) const {
    char* credential = nullptr;
    const bool is_done = encode_(&credential, context, secret.data(), static_cast<int>(secret.size())) == 0;
    std::string result = is_done ? credential : "";
    std::free(credential);  // NOLINT(*-no-malloc): libmunge has allocated it with malloc().
    return result;
}

std::optional<Munge::Opened> Munge::decode(const std::string& credential) const {
    void* payload = nullptr;
    int size = 0;
    Opened opened;
    gid_t group = 0;
    const bool is_done = decode_(credential.c_str(), nullptr, &payload, &size, &opened.sealed_by, &group) == 0;
    if (payload != nullptr) {
        opened.secret.assign(static_cast<const char*>(payload), static_cast<std::size_t>(size));
    }
    std::free(payload);  // NOLINT(*-no-malloc): libmunge has allocated it with malloc().
    return is_done ? std::optional(std::move(opened)) : std::nullopt;
}

}  // namespace ddl::net
