// A Ballot records what one voter has promised and accepted in the election of the job's coordinator. The safety of the
// election rests on these rules (docs/internals/protocols.md):
//
// - The voter votes once per term, and only for a candidate that knows every round that the voter has accepted.
// - The voter accepts no round whose term is earlier than the term that it has promised.
// - The voter remembers the last round that is known to have been opened, and all later ones that may have been.
// - The voter belongs to one job. If its coordinator sends a round of another origin, that replaces all it knew.
//
// VoterElection owns the ballot. It is kept only in memory, so a restarted agent is a new voter.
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
    // Records that the round `opened` has been opened. Returns false if the round is already known or is outdated.
    bool learn(const wire::RoundConfig& opened);

    [[nodiscard]] Term promised() const {
        return promised_;
    }
    [[nodiscard]] const std::string& voted_for() const {
        return voted_for_;
    }
    // Returns the last round that is known to have been opened (generation {0, 0} if there is none), followed by the
    // accepted proposals that may have been opened since.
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
    std::string voted_for_;  // the candidate that got this voter's vote in the term promised_, or empty
    std::vector<wire::RoundConfig> rounds_ = {wire::RoundConfig{}};
};

// Returns the rounds in the ballot of the agent that sent `hello`, in the order of Ballot::rounds().
[[nodiscard]] std::vector<wire::RoundConfig> rounds_of(const wire::Hello& hello);
// Returns the voters of all the given rounds, without duplicates.
[[nodiscard]] std::vector<wire::Contact> voters_of(const std::vector<wire::RoundConfig>& rounds);
// Returns the spare node that votes in `round` without running workers in it, or null if the round has no such voter.
// That spare is listed after the round's own nodes.
[[nodiscard]] const wire::Contact* voting_spare(const wire::RoundConfig& round);
[[nodiscard]] int count_votes(const wire::RoundConfig& round, const std::set<std::string>& votes);
// Whether `votes` contains more than half of the voters of every one of the rounds.
[[nodiscard]] bool is_majority(const std::vector<wire::RoundConfig>& rounds, const std::set<std::string>& votes);

}  // namespace ddl::core
