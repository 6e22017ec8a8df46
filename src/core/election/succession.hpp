// What a new coordinator owes to the one before: waiting for the nodes that may still run its round, and counting its
// loss as one failure.
//
// Part of every Mandate. A survivor that does not come may run its workers until its lease is over, so the first round
// waits for it that long. The former coordinator's own node is not waited for: its lease ended with its mandate.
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
    // Whether this agent's last round may be the job's last. A job that was begun beside this one uses the same
    // numbers.
    [[nodiscard]] bool trusts(const Job& job, const wire::Hello& hello) const;

    // One of the two returns the loss of the former coordinator's node, once, if it counts as a failure.
    [[nodiscard]] std::optional<wire::Death> on_welcome(const Job& job, PeerId id);
    [[nodiscard]] std::optional<wire::Death> on_complete(const Job& job);
    // The restart for that loss is announced before all nodes have found this coordinator: the others that know the
    // round which it has `ended` hear of it when they come, once each. This node's own agent may be among them.
    void announce_loss(Job& job, wire::Notice notice, Generation ended);
    void repeat_loss(Job& job, PeerId id);

    void note_return(const wire::Hello& hello);
    void note_ended(const std::string& voter);
    void expect(int survivors) {
        expected_ = survivors;
    }
    void on_opened();

    // After a handover: a spare that comes a moment after the survivors still gets the hole.
    void hold_for_spares(const Job& job, Gathering& gathering) const;
    [[nodiscard]] Turnout turnout(const Job& job, const RoundHistory& history) const;
    // The job has ended before this coordinator's first round, and not all survivors have heard it.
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
    int expected_ = 0;  // survivors
    Incarnations returned_survivors_;
    Incarnations ended_voters_;
    bool loss_counted_ = false;
    std::optional<AnnouncedLoss> announced_;
};

}  // namespace ddl::core
