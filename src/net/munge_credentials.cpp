#include "net/munge_credentials.hpp"

#include <sys/types.h>

#include <cstdlib>
#include <optional>
#include <utility>

#include "os/module.hpp"

namespace ddl::net {
namespace {

constexpr const char* kLibrary = "libmunge.so.2";

// As munge.h declares them; a context that is null means the defaults.
using Encode = int (*)(char** credential, void* context, const void* payload, int size);
using Decode = int (*)(const char* credential, void* context, void** payload, int* size, uid_t* user, gid_t* group);

struct Munge {
    Encode encode = nullptr;
    Decode decode = nullptr;
};

struct Statement {
    std::string text;
    uid_t user = 0;  // as munged sees it, which may be another number than here in a user namespace
};

std::string encoded(const Munge& munge, std::string_view text) {
    char* credential = nullptr;
    const bool done = munge.encode(&credential, nullptr, text.data(), static_cast<int>(text.size())) == 0;
    std::string result = done ? credential : "";
    std::free(credential);
    return result;
}

// Nothing if it is invalid, too old, or was shown to this machine's munged before.
std::optional<Statement> decoded(const Munge& munge, const std::string& credential) {
    void* payload = nullptr;
    int size = 0;
    Statement statement;
    gid_t group = 0;
    const bool done = munge.decode(credential.c_str(), nullptr, &payload, &size, &statement.user, &group) == 0;
    if (payload != nullptr) {
        statement.text.assign(static_cast<const char*>(payload), static_cast<std::size_t>(size));
    }
    std::free(payload);
    return done ? std::optional(std::move(statement)) : std::nullopt;
}

}  // namespace

Result<std::shared_ptr<const wire::Credentials>> munge_credentials(std::string job_id) {
    const auto library = os::SharedLibrary::open(kLibrary);
    Munge munge;
    if (!library || !library->find("munge_encode", munge.encode) || !library->find("munge_decode", munge.decode)) {
        return fail(std::string("no ") + kLibrary);
    }
    const std::optional<Statement> own = decoded(munge, encoded(munge, "ddlaunch"));
    if (!own) {
        return fail("munged does not answer");
    }
    return std::make_shared<const wire::Credentials>(wire::Credentials{
        wire::kByMunge, std::move(job_id), [munge](std::string_view text) { return encoded(munge, text); },
        [munge, user = own->user](std::string_view text, std::string_view proof) {
            const std::optional<Statement> said = decoded(munge, std::string(proof));
            return said && said->user == user && said->text == text;
        }});
}

}  // namespace ddl::net
