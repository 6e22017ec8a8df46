// Tracks the nodes that have been silent for longer than a lease, but that the job still waits for because no worker
// has failed.
//
// The coordinator calls this class whenever it checks its leases. The class tells the user which nodes are silent and
// which are back, and returns the nodes whose waiting time is over. It never drops a node itself.
#pragma once

#include <map>
#include <vector>

#include "core/rounds/job.hpp"

namespace ddl::core {

class SilentNodes {
public:
    void on_message(PeerId id);
    void forget(PeerId id);

    // Returns those of the `silent` nodes for which the job has already waited for `limit` or longer.
    [[nodiscard]] std::vector<PeerId> overdue(Job& job, const std::vector<PeerId>& silent, Duration limit);
    [[nodiscard]] Duration waited_for(PeerId id, Instant now) const;

private:
    std::map<PeerId, Instant> since_;
    // The nodes that have come back since the last check. They are collected so that one message can name them all.
    std::vector<PeerId> back_;
};

}  // namespace ddl::core
