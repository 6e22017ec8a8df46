// The variables that make workers speak TLS: PyTorch's for its TCPStore (2.16 and later), and ours for checkpoints.
//
// The launcher's store has no keys but its own, so with any of PyTorch's set rank 0 serves the workers' store itself.
// Asked by plan/rendezvous/rendezvous_derivation about the workers' environment, and by the worker library about its
// own. Pure.
#pragma once

#include <array>
#include <string_view>

namespace ddl {

inline constexpr std::string_view kStoreTlsKey = "TORCH_TCPSTORE_TLS_PSK";
inline constexpr std::string_view kStoreTlsKeyFile = "TORCH_TCPSTORE_TLS_PSK_FILE";
inline constexpr std::string_view kStoreTlsRequired = "TORCH_TCPSTORE_TLS_REQUIRE";  // 1 or 0
inline constexpr std::array<std::string_view, 6> kStoreTlsVariables = {
    "TORCH_TCPSTORE_TLS_CERT", "TORCH_TCPSTORE_TLS_KEY", "TORCH_TCPSTORE_TLS_CA", kStoreTlsKey,
    kStoreTlsKeyFile,          kStoreTlsRequired};

inline constexpr std::string_view kCheckpointKey = "DDLAUNCH_CHECKPOINT_KEY";
inline constexpr std::string_view kBundledOpenSsl = "DDLAUNCH_OPENSSL";

// The first variable that asks for TLS; empty: none does. `value_of(name)` gives "" for what is not set.
template <class ValueOf>
[[nodiscard]] std::string_view store_tls_variable(const ValueOf& value_of) {
    for (const std::string_view name : kStoreTlsVariables) {
        const std::string_view value = value_of(name);
        if (name == kStoreTlsRequired ? value == "1" : !value.empty()) {
            return name;
        }
    }
    return {};
}

}  // namespace ddl
