// Lets `ddlaunch drain` learn from any agent whether its node has left without a loss.
//
// LiveJob owns this object. The coordinator gives each drain a ticket. When the node has gone, the outcome is put into
// a job note under that ticket, because the coordinator may have changed by then. The note comes from the drained node
// itself, or from the coordinator if that node has vanished.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "run/snapshots/note_relay.hpp"

namespace ddl::run {

class DrainOutcomes {
public:
    explicit DrainOutcomes(NoteRelay& notes) : notes_(notes) {
    }

    // The coordinator calls these two. on_accepted() returns the ticket.
    [[nodiscard]] std::uint64_t on_accepted(PeerId node);
    void on_node_gone(PeerId node);

    // The drained node calls these two.
    void on_order(std::uint64_t ticket);
    void on_own_end(bool are_parts_needed);

    // Returns the outcome as control::Resumes::drain_outcome describes it.
    [[nodiscard]] std::optional<std::string> outcome(std::uint64_t ticket) const;

private:
    NoteRelay& notes_;
    std::map<std::uint64_t, PeerId> accepted_;
    // Maps the tickets of this node's own drains to the last round that had resumed when the order came.
    std::map<std::uint64_t, std::uint64_t> ordered_;
};

}  // namespace ddl::run
