// Handles `ddlaunch stop`, `restart`, `drain` and `resize` on the coordinator's node. It decides whether to accept the
// request, and returns the orders to send to the nodes.
//
// A node that is ordered to leave acts as if it had received SIGTERM, and tells the membership code whether the whole
// job stops. A new size is sent to every node, because any of them may become the next coordinator. run::LiveJob
// owns this class, which does no I/O.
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

    // Returns the orders that carry out the request, or an error that tells the user why it is refused.
    [[nodiscard]] Result<Decision> decide(const control::Request& request, const Overview& view);
    // Returns the earlier orders that still apply, for a node that may have joined after they were sent. `size` is the
    // size that `ddlaunch resize` has set, if any.
    [[nodiscard]] Envelopes standing_orders(PeerId node, std::optional<int> size) const;

private:
    [[nodiscard]] Result<Decision> drain(const control::Request& request, const Overview& view);

    // The reason why the job is being stopped. It is empty unless a stop was requested.
    std::string stop_;
    // The nodes that were ordered to leave. They may wait for a checkpoint before they report that they are leaving.
    std::set<PeerId> drained_;
};

}  // namespace ddl::core
