// What one voter has promised and accepted. All safety of the election rests on these rules
// (docs/internals/protocols.md):
//
//   - It votes once in a term, and only for a candidate that knows of every round that it has accepted itself.
//   - It accepts no round of an earlier term than it has promised.
//   - It remembers every round that may have been opened since the last one that it knows was.
//   - It belongs to one job. A round of another origin, from the coordinator that it follows, replaces all it knew.
//
// Owned by VoterElection. It lives in memory and belongs to one process: an agent that is started again is a new voter.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "base/ids.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

class Ballot {
public:
    [[nodiscard]] bool would_vote_for(const wire::VoteRequest& request) const;
    [[nodiscard]] bool knows_more_than(const wire::VoteRequest& request) const;
    void vote(Term term, const std::string& candidate);
    [[nodiscard]] bool accept(const wire::Propose& proposal);
    bool learn(const wire::RoundConfig& opened);  // false: nothing new

    [[nodiscard]] Term promised() const {
        return promised_;
    }
    [[nodiscard]] const std::string& voted_for() const {
        return voted_for_;
    }
    // The last round known to be opened (generation {0, 0}: none), then those that may be.
    [[nodiscard]] const std::vector<wire::RoundConfig>& rounds() const {
        return rounds_;
    }
    [[nodiscard]] Generation latest() const {
        return rounds_.back().generation;
    }
    [[nodiscard]] const std::string& origin() const {
        return rounds_.back().origin;
    }

private:
    Term promised_ = 0;
    std::string voted_for_;  // in the term promised
    std::vector<wire::RoundConfig> rounds_ = {wire::RoundConfig{}};
};

// The rounds of the ballot that a hello describes.
[[nodiscard]] std::vector<wire::RoundConfig> rounds_of(const wire::Hello& hello);
// Of all these rounds, each voter once.
[[nodiscard]] std::vector<wire::Contact> voters_of(const std::vector<wire::RoundConfig>& rounds);
// Returns the voter that takes no part in the round, or null. It is listed after the round's nodes.
[[nodiscard]] const wire::Contact* voting_spare(const wire::RoundConfig& round);
[[nodiscard]] int count_votes(const wire::RoundConfig& round, const std::set<std::string>& votes);
// More than half of the voters of each round.
[[nodiscard]] bool is_majority(const std::vector<wire::RoundConfig>& rounds, const std::set<std::string>& votes);

}  // namespace ddl::core
