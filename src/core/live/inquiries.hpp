// Requests that wait for other nodes' answers. Each is answered once, in time, with what has come by then.
//
// A coordinator asks every node for its ranks. Another node passes the request on to the coordinator, and tells of
// itself alone if no answer comes. Owned by run::LiveJob. Pure; membership knows nothing of it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>

#include "core/live/envelope.hpp"
#include "core/rounds/overview.hpp"

namespace ddl::core {

// Returns what a fault would lose on this node. The steps and the time of training cover only this round.
[[nodiscard]] wire::WorkAtRisk work_at_risk(std::int64_t first_step, std::int64_t last_step, Duration trained_for,
                                            const std::optional<wire::SnapshotStatus>& newest);

class Inquiries {
public:
    static constexpr std::size_t kMostOpen = 64;

    // `view`: what this node knows. `pass_on`: it has a coordinator elsewhere.
    [[nodiscard]] Envelopes begin(Party asker, std::uint64_t id, const control::Request& request, Overview view,
                                  bool pass_on, Instant now);
    // For the coordinator's own question whether the job works. The status that answers it has the ranks' places.
    [[nodiscard]] Envelopes begin_examination(Party asker, Overview view, bool inspects, Instant now);
    [[nodiscard]] Envelopes on_answer(Party from, control::Message answer);
    [[nodiscard]] Envelopes on_time(Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const;

private:
    struct Open {
        Envelope answer;                       // as it stands
        std::map<Party, std::size_t> awaited;  // with the place among its nodes
        Instant until;
        std::optional<Duration> window;  // unset: no diagnosis is to be made here
        bool stacks = false;
        std::map<std::int64_t, int> ranks_on_disk;  // for a snapshot's step: how many ranks' nodes have written it
    };

    [[nodiscard]] Envelopes ask_nodes(Open& open, Overview view, const control::ReportRanks& report) const;
    [[nodiscard]] static Envelope conclude(Open open);

    std::map<std::uint64_t, Open> open_;
    std::uint64_t last_id_ = 0;
};

}  // namespace ddl::core
