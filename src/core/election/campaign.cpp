#include "core/election/campaign.hpp"

#include <algorithm>
#include <vector>

#include "core/deadline.hpp"

namespace ddl::core {

// The first voter in the list is the coordinator of the last round. It is the last to become a candidate.
std::optional<Duration> Campaign::turn(const Ballot& ballot) const {
    // The delay between one candidate and the next is longer than an election takes.
    constexpr auto kStep = std::chrono::milliseconds(150);
    const std::vector<wire::Contact> voters = voters_of(ballot.rounds());
    const auto own = std::find_if(voters.begin(), voters.end(),
                                  [this](const wire::Contact& voter) { return voter.incarnation == self_; });
    if (withdrawn_ || own == voters.end()) {
        return std::nullopt;
    }
    return kStep * (own == voters.begin() ? std::ssize(voters) : own - voters.begin() - 1);
}

void Campaign::plan(const Ballot& ballot, Instant earliest) {
    stop();
    bring_forward(ballot, earliest);
}

void Campaign::bring_forward(const Ballot& ballot, Instant earliest) {
    if (const std::optional<Duration> wait = turn(ballot); wait && !try_) {
        next_try_ = core::earliest({next_try_, earliest + *wait});
    }
}

void Campaign::stop() {
    try_.reset();
    next_try_.reset();
}

void Campaign::withdraw() {
    withdrawn_ = true;
    stop();
}

void Campaign::begin_trial(const Ballot& ballot, Term term, Instant now) {
    constexpr auto kTryAgain = std::chrono::milliseconds(300);
    plan(ballot, now + kTryAgain);
    try_ = Try{term, true, {self_}, {ballot.rounds()}};
}

Campaign::Progress Campaign::accept_handover(Ballot& ballot, const wire::Retire& retire, const std::string& from,
                                             Instant now) {
    const bool knows_less =
        !retire.rounds.empty() && (ballot.origin() != retire.rounds.back().origin ||
                                   ballot.rounds().back().version() < retire.rounds.back().version());
    if (retire.successor.incarnation != self_ || knows_less || retire.term <= ballot.promised() || !may_stand(ballot)) {
        return Progress::kNone;
    }
    std::set<std::string> left(retire.votes.begin(), retire.votes.end());
    left.insert(from);
    try_ = Try{retire.term, false, left, {ballot.rounds(), true, left, retire.agents}};
    next_try_ = now + kHeadStart;
    ballot.vote(retire.term, self_);
    return count(ballot, self_, {retire.term, false, true});
}

Campaign::Progress Campaign::count(Ballot& ballot, const std::string& voter, const wire::Vote& vote) {
    if (!try_ || !vote.granted || vote.term != try_->term || vote.trial != try_->trial) {
        return Progress::kNone;
    }
    try_->votes.insert(voter);
    if (!is_majority(ballot.rounds(), try_->votes)) {
        return Progress::kNone;
    }
    if (!std::exchange(try_->trial, false)) {
        return Progress::kElected;
    }
    ballot.vote(try_->term, self_);
    try_->votes = {self_};
    return Progress::kTrialWon;
}

}  // namespace ddl::core
