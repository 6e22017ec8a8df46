// Handles a new coordinator's duties after it has replaced another: it waits for the nodes that may still run the
// previous coordinator's round, and counts the loss of that coordinator as one failure. Every Mandate has a Succession.
//
// A "survivor" is a node of the previous round. A survivor that does not connect may run its workers until its lease
// expires, so the first new round waits that long for it. The new round does not wait for the previous coordinator's
// own node, because that node's lease ended with its mandate.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/election/predecessor.hpp"
#include "core/rounds/gathering.hpp"
#include "core/rounds/job.hpp"
#include "core/rounds/round_history.hpp"

namespace ddl::core {

class Succession {
public:
    explicit Succession(Predecessor predecessor);

    [[nodiscard]] const std::vector<wire::RoundConfig>& rounds() const {
        return former_.rounds;
    }
    // Whether the last round that `hello` reports may really be this job's last round. The generation alone does not
    // prove it, because a job that was started separately counts through the same generations.
    [[nodiscard]] bool trusts(const Job& job, const wire::Hello& hello) const;

    // on_welcome() is called when an agent has joined, and on_complete() when the next round has its nodes. If the loss
    // of the previous coordinator's node counts as a failure, one of these calls returns that failure, once.
    [[nodiscard]] std::optional<wire::Death> on_welcome(const Job& job, PeerId id);
    [[nodiscard]] std::optional<wire::Death> on_complete(const Job& job);
    // announce_loss() tells all connected agents about the restart that the loss of the previous coordinator causes.
    // `ended` is the round that the loss has ended. Some agents, perhaps this node's own, connect only later:
    // repeat_loss() sends the notice once to each of them that knows that round.
    void announce_loss(Job& job, wire::Notice notice, Generation ended);
    void repeat_loss(Job& job, PeerId id);

    void note_return(const wire::Hello& hello);
    void note_ended(const std::string& voter);
    void expect(int survivors) {
        expected_ = survivors;
    }
    void on_opened();

    // After a handover, delays the next round briefly, so that a spare that connects just after the surviving nodes can
    // still take the place of the node that left.
    void hold_for_spares(const Job& job, Gathering& gathering) const;
    [[nodiscard]] Turnout turnout(const Job& job, const RoundHistory& history) const;
    // Whether some nodes of the last round have yet to connect. If the job ends before this coordinator's first round,
    // those nodes have not heard of the end yet.
    [[nodiscard]] bool survivors_on_their_way(const Job& job, const RoundHistory& history) const;

private:
    using Incarnations = std::set<std::string>;
    enum class Seen : std::uint8_t { kNot, kAsSpare, kAsSurvivor };
    struct AnnouncedLoss {
        wire::Notice notice;
        Generation ended;
        Incarnations here_since{};
    };

    [[nodiscard]] bool survivors_missing(const Job& job, const RoundHistory& history) const;
    [[nodiscard]] bool may_run_elsewhere(const RoundHistory& history, std::size_t survivors,
                                         const std::function<Seen(const std::string& voter)>& seen) const;
    [[nodiscard]] wire::Death loss(const Job& job, const wire::RoundConfig& told = {}) const;

    Predecessor former_;
    int expected_ = 0;  // the number of nodes of the last round that are expected to connect
    Incarnations returned_survivors_;
    Incarnations ended_voters_;
    bool loss_counted_ = false;
    std::optional<AnnouncedLoss> announced_;
};

}  // namespace ddl::core
