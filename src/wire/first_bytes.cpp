#include "wire/first_bytes.hpp"

#include <algorithm>

#include "wire/agent_message.hpp"
#include "wire/handshake.hpp"
#include "wire/tcpstore.hpp"

namespace ddl::wire {
namespace {

FirstBytes classify_agent(std::string_view bytes) {
    const auto begins = [bytes](const auto& magic) {
        return std::equal(magic.begin(), magic.begin() + static_cast<long>(std::min(bytes.size(), magic.size())),
                          bytes.begin(), [](std::uint8_t a, char b) { return a == static_cast<std::uint8_t>(b); });
    };
    const bool proven = begins(kProvenSessionMagic);
    if (!proven && !begins(kSessionMagic)) {
        return FirstBytes::kUnknown;
    }
    if (bytes.size() < kSessionMagic.size()) {
        return FirstBytes::kNeedMore;
    }
    return proven ? FirstBytes::kProvenSession : FirstBytes::kAgentSession;
}

FirstBytes classify_zero(std::string_view bytes) {
    if (bytes.size() < kFirstBytesMax) {
        return FirstBytes::kNeedMore;
    }
    std::uint32_t word = 0;
    for (std::size_t i = 4; i >= 1; --i) {
        word = word << 8U | static_cast<std::uint8_t>(bytes[i]);
    }
    if (word == kValidateMagic) {
        return FirstBytes::kStore;
    }
    return word <= kMaxKeyBytes ? FirstBytes::kOldStore : FirstBytes::kUnknown;
}

FirstBytes classify_http(std::string_view bytes) {
    for (const std::string_view start : {"GET /", "PUT /", "DELET"}) {
        if (start.starts_with(bytes.substr(0, start.size()))) {
            return bytes.size() < start.size() ? FirstBytes::kNeedMore : FirstBytes::kHttpStore;
        }
    }
    return FirstBytes::kUnknown;
}

}  // namespace

FirstBytes classify_first_bytes(std::string_view bytes) {
    if (bytes.empty()) {
        return FirstBytes::kNeedMore;
    }
    const auto first = static_cast<std::uint8_t>(bytes.front());
    if (first == 0) {
        return classify_zero(bytes);
    }
    if (first <= kLastOldOpcode) {
        return FirstBytes::kOldStore;
    }
    if (first == kSessionMagic.front()) {
        return classify_agent(bytes);
    }
    return first == 0x16 ? FirstBytes::kTls : classify_http(bytes);
}

std::string describe_stranger(std::string_view bytes) {
    constexpr std::size_t kMostCharacters = 40;
    constexpr std::size_t kMostHex = 4;
    constexpr std::string_view kDigits = "0123456789abcdef";
    const auto printable = [](char c) {
        return c >= ' ' && c <= '~';
    };
    const std::string strange = "something else seems to listen there: it ";
    const auto end = std::find_if_not(bytes.begin(), bytes.end(), printable);
    const auto length = static_cast<std::size_t>(end - bytes.begin());
    if (bytes.empty()) {
        return strange + "closes the connection without answering";
    }
    if (length >= kMostHex) {
        return strange + "says \"" + std::string(bytes.substr(0, std::min(length, kMostCharacters))) + '"';
    }
    std::string hex;
    for (const char c : bytes.substr(0, kMostHex)) {
        const auto byte = static_cast<std::uint8_t>(c);
        hex += {' ', kDigits[byte / 16U], kDigits[byte % 16U]};
    }
    return strange + "answers with the bytes" + hex;
}

std::string describe_no_store(std::string_view bytes) {
    constexpr std::string_view kAlertOfTls{"\x15\x03", 2};
    const bool tls = bytes.starts_with(kAlertOfTls) || bytes.starts_with(kOnlyTlsHere);
    return tls ? "the store uses TLS with a key or certificate; this library needs a key in "
                 "TORCH_TCPSTORE_TLS_PSK"
               : describe_stranger(bytes);
}

}  // namespace ddl::wire
