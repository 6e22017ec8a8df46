// Describes what an election knows about the previous coordinator when it chooses a new one. Succession
// (core/election/succession.hpp) uses this to decide which nodes to wait for, and whether to count a failure.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/time.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

struct Predecessor {
    // The previous coordinator's last round that is known to be agreed on, followed by the rounds that may have been
    // agreed on since. Empty if the election knows of no round.
    std::vector<wire::RoundConfig> rounds{};
    // True if the previous coordinator was told to stop, or the whole job was suspended. Its loss then does not count
    // as a restart.
    bool excused = false;
    // The voters that have left in an orderly way and passed on their votes.
    std::set<std::string> left{};
    // The number of agents that were connected to the previous coordinator when it handed over.
    int agents = 0;
    // True if the previous coordinator may have lost only its leadership. Its node then counts as lost only if it is
    // missing from the next round.
    bool may_be_alive = false;
    // Whether the previous coordinator's node is expected to join the next round.
    bool is_expected = false;
    // Set if no node can still be running the last round. It is the longest expected gap between the arrivals of two
    // surviving nodes, so the new coordinator stops waiting after that long without an arrival.
    std::optional<Duration> lull{};
    // Whether the previous coordinator has confirmed that no worker of its last round runs any more.
    bool handed_over = false;
};

}  // namespace ddl::core
