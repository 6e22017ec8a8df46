// Pairs a control message with the party that it is sent to.
//
// core::Inquiries and core::Steering return envelopes, and run::LiveJob delivers them.
#pragma once

#include <compare>
#include <cstdint>
#include <vector>

#include "base/ids.hpp"
#include "wire/control/message.hpp"

namespace ddl::core {

struct Party {
    enum class Way : std::uint8_t {
        kPort,   // A connection to this node's port. With PeerId::kLocal, it is this node itself.
        kLink,   // The connection to a coordinator on another node.
        kLocal,  // A client of this node's Unix socket, or code in this process.
    };

    Way way = Way::kPort;
    PeerId peer = PeerId::kLocal;

    friend auto operator<=>(const Party&, const Party&) = default;
};

inline constexpr Party kThisNode{};
inline constexpr Party kRemoteCoordinator{Party::Way::kLink};

struct Envelope {
    Party to;
    control::Message message;
};

using Envelopes = std::vector<Envelope>;

}  // namespace ddl::core
