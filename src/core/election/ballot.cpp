#include "core/election/ballot.hpp"

#include <algorithm>

namespace ddl::core {

bool Ballot::would_vote_for(const wire::VoteRequest& request) const {
    const bool same_job = latest().counter == 0 || request.origin == origin();
    const bool again = request.term == promised_ && voted_for_ == request.candidate.incarnation;
    return (request.term > promised_ || again) && same_job && !knows_more_than(request);
}

bool Ballot::knows_more_than(const wire::VoteRequest& request) const {
    const wire::RoundConfig& last = rounds_.back();
    return last.version() > wire::RoundVersion(request.last, request.revision.value_or(last.revision));
}

void Ballot::vote(Term term, const std::string& candidate) {
    promised_ = term;
    voted_for_ = candidate;
}

// Accepts a proposed round, unless it is outdated. The proposal's `basis` lists the rounds that may have been opened
// before it, and replaces this voter's own list. That is safe: only the coordinator knows whether it has opened or
// withdrawn its own earlier proposals, and its election proves that proposals unknown to it were never opened.
bool Ballot::accept(const wire::Propose& proposal) {
    const Generation generation = proposal.config.generation;
    if (proposal.basis.empty() || generation.term < promised_) {
        return false;
    }
    const bool outdated = proposal.config.version() <= rounds_.back().version() ||
                          proposal.basis.back().generation < rounds_.front().generation;
    if (outdated && proposal.config.origin == origin()) {
        return false;
    }
    const auto known_opened = std::find(proposal.basis.begin(), proposal.basis.end(), rounds_.front());
    rounds_.assign(known_opened == proposal.basis.end() ? proposal.basis.begin() : known_opened, proposal.basis.end());
    rounds_.push_back(proposal.config);
    vote(generation.term, "");
    return true;
}

bool Ballot::learn(const wire::RoundConfig& opened) {
    if (opened.generation.term < promised_ ||
        (opened.origin == origin() && opened.version() <= rounds_.front().version())) {
        return false;
    }
    std::erase_if(rounds_, [&opened](const wire::RoundConfig& round) {
        return round.origin != opened.origin || round.version() <= opened.version();
    });
    rounds_.insert(rounds_.begin(), opened);
    vote(opened.generation.term, "");
    return true;
}

std::vector<wire::RoundConfig> rounds_of(const wire::Hello& hello) {
    std::vector<wire::RoundConfig> rounds = hello.accepted;
    rounds.insert(rounds.begin(), hello.config);
    return rounds;
}

std::vector<wire::Contact> voters_of(const std::vector<wire::RoundConfig>& rounds) {
    std::vector<wire::Contact> all;
    for (const wire::RoundConfig& round : rounds) {
        for (const wire::Contact& voter : round.voters) {
            if (std::none_of(all.begin(), all.end(),
                             [&voter](const wire::Contact& known) { return known.incarnation == voter.incarnation; })) {
                all.push_back(voter);
            }
        }
    }
    return all;
}

const wire::Contact* voting_spare(const wire::RoundConfig& round) {
    return round.nodes == 2 && round.voters.size() == 3 ? &round.voters.back() : nullptr;
}

int count_votes(const wire::RoundConfig& round, const std::set<std::string>& votes) {
    return static_cast<int>(
        std::count_if(round.voters.begin(), round.voters.end(),
                      [&votes](const wire::Contact& voter) { return votes.contains(voter.incarnation); }));
}

bool is_majority(const std::vector<wire::RoundConfig>& rounds, const std::set<std::string>& votes) {
    return std::all_of(rounds.begin(), rounds.end(), [&votes](const wire::RoundConfig& round) {
        return 2 * count_votes(round, votes) > static_cast<int>(round.voters.size());
    });
}

}  // namespace ddl::core
