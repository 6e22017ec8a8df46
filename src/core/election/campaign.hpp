// Tracks one voter's attempts to be elected coordinator: when it becomes a candidate, in which term, and who has voted
// for it. VoterElection owns the campaign, and sends and receives its messages.
//
// Voters become candidates one after the other, in the order of the last round, so that two campaigns seldom collide.
// Each attempt begins with a "trial" (a pre-vote, as in raft) that binds no voter. Thus a node that has only lost its
// own link to the coordinator does not disturb the others.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "base/time.hpp"
#include "core/election/ballot.hpp"
#include "core/election/predecessor.hpp"

namespace ddl::core {

class Campaign {
public:
    enum class Progress : std::uint8_t { kNone, kTrialWon, kElected };

    explicit Campaign(std::string self) : self_(std::move(self)) {
    }

    // Ends the current attempt and schedules the next one. The first voter in line starts at `earliest`, and the others
    // a little later. Nothing is scheduled if this node is not a voter.
    void plan(const Ballot& ballot, Instant earliest);
    void bring_forward(const Ballot& ballot, Instant earliest);
    void stop();
    void withdraw();  // this node will never be a candidate again
    [[nodiscard]] bool may_stand(const Ballot& ballot) const {
        return turn(ballot).has_value();
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return next_try_;
    }

    void begin_trial(const Ballot& ballot, Term term, Instant now);
    // Handles the `retire` message of the departing coordinator `from`. If the message names this voter as successor,
    // this starts an attempt that already has that coordinator's vote and the votes that it held for other voters.
    [[nodiscard]] Progress accept_handover(Ballot& ballot, const wire::Retire& retire, const std::string& from,
                                           Instant now);
    [[nodiscard]] Progress count(Ballot& ballot, const std::string& voter, const wire::Vote& vote);

    struct Try {
        Term term = 0;
        bool trial = true;
        std::set<std::string> votes;
        Predecessor predecessor{};
    };
    [[nodiscard]] const std::optional<Try>& current() const {
        return try_;
    }

private:
    // Returns how long this voter waits after the first candidate before it campaigns, or nullopt if it may not.
    [[nodiscard]] std::optional<Duration> turn(const Ballot& ballot) const;

    std::string self_;
    bool withdrawn_ = false;
    std::optional<Instant> next_try_;
    std::optional<Try> try_;
};

// How long the other voters put off their own campaigns for a candidate that has their vote, or that the departing
// coordinator named as its successor.
inline constexpr Duration kHeadStart = std::chrono::seconds(1);

}  // namespace ddl::core
