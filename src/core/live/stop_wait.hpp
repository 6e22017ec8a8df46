// Holds back the answer to `ddlaunch stop` until every node has confirmed the order, because only then is it certain
// that the job does not go on elsewhere.
//
// run::LiveJob owns this class on the coordinator's node. It does no I/O. The stop itself does not depend on it: the
// coordinator goes on waiting for silent nodes after the command has been told of them.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/live/envelope.hpp"
#include "core/rounds/overview.hpp"

namespace ddl::core {

class StopWait {
public:
    // Call it when the orders have been sent to the nodes of `view`. `done` is the answer for the case of success.
    void begin(Envelope done, const Overview& view, Instant now);
    void on_confirmed(PeerId node);
    void on_node_gone(PeerId node);
    // Returns the answers that are due. Call it after each of the functions above, and at the deadline.
    [[nodiscard]] Envelopes take_answers(Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return answers_.empty() ? std::nullopt : std::optional(answer_by_);
    }

private:
    [[nodiscard]] std::string doubt() const;

    Envelopes answers_;
    Instant answer_by_{};
    bool has_begun_ = false;
    bool lacks_quorum_ = false;
    // The names of the nodes that have not confirmed the stop, and those among them that still can.
    std::map<PeerId, std::string> unconfirmed_;
    std::set<PeerId> awaited_;
};

}  // namespace ddl::core
