// Decides on `ddlaunch stop`, `restart`, `drain` and `resize` at the coordinator's node, and gives the nodes orders.
//
// A node that is ordered to leave acts as on a SIGTERM, so membership has no rules of its own for stop and drain.
// Every node is told a new size, since any may coordinate next. Owned by run::LiveJob. Pure.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "base/result.hpp"
#include "core/live/envelope.hpp"
#include "core/rounds/overview.hpp"

namespace ddl::core {

class Steering {
public:
    struct Decision {
        wire::JobEvent what;
        Envelopes orders;
    };

    // Error: why not, for the asker.
    [[nodiscard]] Result<Decision> decide(const control::Request& request, const Overview& view);
    // For a node that may have come after the orders. `size`: as this node was told.
    [[nodiscard]] Envelopes standing_orders(PeerId node, std::optional<int> size) const;

private:
    [[nodiscard]] Result<Decision> drain(const control::Request& request, const Overview& view);

    std::string stop_;          // why the job stops; empty: it does not
    std::set<PeerId> drained_;  // they may wait for a checkpoint before they say that they leave
};

}  // namespace ddl::core
