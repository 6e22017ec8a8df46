// What a new connection is, told by its first bytes.
//
// Called by the listener of a port shared by agents and store clients, and by core::StoreSessions; both keep the bytes
// and hand them on whole. Pure. Never needs more than kFirstBytesMax bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace ddl::wire {

inline constexpr std::size_t kFirstBytesMax = 5;

// What a client that begins with TLS is told before the connection is closed: a fatal alert, "protocol version". It
// fails at once then; PyTorch's own plain store says the same.
inline constexpr std::string_view kNoTlsHere{"\x15\x03\x03\x00\x02\x02\x46", 7};

// What a plain client of a store that demands TLS is told, as by PyTorch 2.16's store.
inline constexpr std::string_view kOnlyTlsHere{"\x52\x53\x4C\x7F", 4};

enum class FirstBytes : std::uint8_t {
    kNeedMore,
    kAgentSession,   // DD 4C 41 01: an agent or a command of 0.6.0 or earlier, which is refused
    kProvenSession,  // DD 4C 41 02: agents that prove themselves first (wire/handshake.hpp)
    kStore,          // TCPStore of 2.2 or later: 00 and the magic; a split one is fine
    kOldStore,       // TCPStore before 2.2: an opcode 00 … 0B
    kHttpStore,      // "GET /", "PUT /", "DELETE /": Horovod's rendezvous (wire/http_store.hpp)
    kTls,            // 16: a TLS handshake record; a store without a key answers kNoTlsHere
    kUnknown,        // nothing we speak: close
};

// 00 is a modern handshake or an old SET: the four bytes after it decide, either the magic or the low half of a key
// length, which must be within the limit for keys.
[[nodiscard]] FirstBytes classify_first_bytes(std::string_view bytes);

// What an agent has dialled that gave no agent's answer, for people, by the first bytes that came from there:
// `something else seems to listen there: it says "SSH-2.0-OpenSSH_9.2p1"`.
[[nodiscard]] std::string describe_stranger(std::string_view bytes);
// The same where a plain store was expected; names one that wants TLS.
[[nodiscard]] std::string describe_no_store(std::string_view bytes);

}  // namespace ddl::wire
