// A word about the running job, and who is at the other end of it.
//
// What core::Inquiries and core::Steering return; run::LiveJob delivers it.
#pragma once

#include <compare>
#include <cstdint>
#include <vector>

#include "base/ids.hpp"
#include "wire/live_word.hpp"

namespace ddl::core {

struct Party {
    enum class Way : std::uint8_t {
        kPort,   // a connection at this node's port; PeerId::kLocal: this node itself
        kLink,   // the coordinator, elsewhere
        kLocal,  // a caller at the Unix socket, or code in this process
    };

    Way way = Way::kPort;
    PeerId peer = PeerId::kLocal;

    friend auto operator<=>(const Party&, const Party&) = default;
};

inline constexpr Party kThisNode{};
inline constexpr Party kRemoteCoordinator{Party::Way::kLink};

struct Letter {
    Party to;
    wire::LiveWord word;
};

using Letters = std::vector<Letter>;

}  // namespace ddl::core
