// Tracks the requests, such as `ddlaunch status`, that wait for answers from other nodes. Each request is answered
// exactly once, by its deadline at the latest, with the answers that have arrived by then.
//
// The coordinator asks every node for the state of its ranks. Any other node forwards the request to the coordinator,
// and reports only its own state if no answer comes. run::LiveJob owns this class, which does no I/O and has no effect
// on the job's membership.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>

#include "core/live/envelope.hpp"
#include "core/rounds/overview.hpp"

namespace ddl::core {

// Returns how many steps and how much training time this node would lose if it failed now. The arguments `first_step`,
// `last_step` and `trained_for` cover only the current round.
[[nodiscard]] wire::WorkAtRisk work_at_risk(std::int64_t first_step, std::int64_t last_step, Duration trained_for,
                                            const std::optional<wire::SnapshotStatus>& newest);

class Inquiries {
public:
    static constexpr std::size_t kMostOpen = 64;

    // Starts to handle a request, and returns the messages to send. `view` is what this node knows of the job. If
    // `pass_on` is true, the coordinator runs on another node, and the request is forwarded to it.
    [[nodiscard]] Envelopes begin(Party asker, std::uint64_t id, const control::Request& request, Overview view,
                                  bool pass_on, Instant now);
    // Starts the coordinator's own inquiry into whether the job hangs or is slow. The resulting status includes the
    // ranks' source locations, whose size is limited as in any request.
    [[nodiscard]] Envelopes begin_examination(Party asker, Overview view, control::ReportRanks report, Instant now);
    [[nodiscard]] Envelopes on_answer(Party from, control::Message answer);
    [[nodiscard]] Envelopes on_time(Instant now);
    [[nodiscard]] bool has_open_stop() const;
    [[nodiscard]] std::optional<Instant> next_deadline() const;

private:
    struct Open {
        // The answer, with the reports that have arrived so far.
        Envelope answer;
        // The parties that have not answered yet, each with its index in the status's list of nodes.
        std::map<Party, std::size_t> awaited;
        Instant until;
        // How long the ranks are sampled for a diagnosis. It is unset if this node is not to make a diagnosis.
        std::optional<Duration> window;
        bool stacks = false;
        bool is_stop = false;
        // Maps a snapshot's step to the number of ranks whose nodes have written that snapshot to disk.
        std::map<std::int64_t, int> ranks_on_disk;
    };

    [[nodiscard]] Envelopes ask_nodes(Open& open, Overview view, const control::ReportRanks& report) const;
    [[nodiscard]] static Envelope conclude(Open open);

    std::map<std::uint64_t, Open> open_;
    std::uint64_t last_id_ = 0;
};

}  // namespace ddl::core
