// Carries a secret from one process to another of the same user, on any node of a Slurm cluster.
//
// Slurm's authentication service MUNGE seals and opens the secret. libmunge is loaded at first use. Each call blocks
// for one exchange with the daemon on this node.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>

namespace ddl::net {

class Munge {
public:
    // Returns nothing if this node has no libmunge, or if its daemon does not answer.
    [[nodiscard]] static std::optional<Munge> open();

    // Returns a credential that only this user can open, or an empty string if the daemon fails.
    [[nodiscard]] std::string seal(std::string_view secret) const;
    // Returns the secret of a credential that this user has sealed. It returns an empty string for any other
    // credential, and for one that is too old or that this node has opened before.
    [[nodiscard]] std::string unseal(std::string_view credential) const;

private:
    struct Opened {
        std::string secret;
        uid_t sealed_by = 0;
    };

    [[nodiscard]] std::string encode(std::string_view secret, void* context) const;
    [[nodiscard]] std::optional<Opened> decode(const std::string& credential) const;

    // These are the functions of munge.h.
    int (*encode_)(char** credential, void* context, const void* payload, int size) = nullptr;
    int (*decode_)(const char* credential, void* context, void** payload, int* size, uid_t* user,
                   gid_t* group) = nullptr;
    void* (*create_context_)() = nullptr;
    int (*set_option_)(void* context, int option, ...) = nullptr;
    void (*destroy_context_)(void* context) = nullptr;
    // The uid under which the daemon knows this process. In a user namespace, it differs from the process's own.
    uid_t user_ = 0;
};

}  // namespace ddl::net
