#include "core/election/quorum.hpp"

#include <algorithm>
#include <functional>

#include "core/election/ballot.hpp"

namespace ddl::core {

void Quorum::challenge(std::vector<wire::RoundConfig> rounds, std::set<std::string> proxies) {
    rounds_ = std::move(rounds);
    std::erase_if(rounds_, [](const wire::RoundConfig& round) { return round.voters.empty(); });
    challenger_ = true;
    proxies_ = std::move(proxies);
}

void Quorum::agreed(const wire::RoundConfig& round, Instant proposed) {
    rounds_ = {round};
    challenger_ = false;
    proxies_.clear();
    for (const wire::Contact& voter : round.voters) {
        on_answer(voter.incarnation, proposed);
    }
}

void Quorum::on_answer(const std::string& voter, Instant spoken) {
    Instant& last = spoken_[voter];
    last = std::max(last, spoken);
}

void Quorum::lost(const std::string& voter) {
    spoken_.erase(voter);
}

int Quorum::needed(const wire::RoundConfig& round) const {
    const int voters = static_cast<int>(round.voters.size());
    return challenger_ ? voters / 2 + 1 : (voters + 1) / 2;
}

bool Quorum::enough(std::set<std::string> votes) const {
    votes.insert(self_);
    votes.insert(proxies_.begin(), proxies_.end());
    return std::all_of(rounds_.begin(), rounds_.end(), [this, &votes](const wire::RoundConfig& round) {
        return count_votes(round, votes) >= needed(round);
    });
}

Instant Quorum::promise_of(const wire::Contact& voter) const {
    if (voter.incarnation == self_ || proxies_.contains(voter.incarnation)) {
        return Instant::max();
    }
    const auto spoken = spoken_.find(voter.incarnation);
    return spoken == spoken_.end() ? Instant{} : spoken->second + lease_;
}

std::optional<Instant> Quorum::until() const {
    Instant until = Instant::max();
    for (const wire::RoundConfig& round : rounds_) {
        std::vector<Instant> promises(round.voters.size());
        std::transform(round.voters.begin(), round.voters.end(), promises.begin(),
                       [this](const wire::Contact& voter) { return promise_of(voter); });
        std::sort(promises.begin(), promises.end(), std::greater<>());
        until = std::min(until, promises[static_cast<std::size_t>(needed(round)) - 1]);
    }
    return until == Instant::max() ? std::nullopt : std::optional(until);
}

std::string Quorum::text(Instant now) const {
    for (const wire::RoundConfig& round : rounds_) {
        const auto here = std::count_if(round.voters.begin(), round.voters.end(),
                                        [this, now](const wire::Contact& voter) { return promise_of(voter) > now; });
        if (here < needed(round)) {
            return std::to_string(here) + " of the " + std::to_string(round.voters.size()) + " voters are present, " +
                   std::to_string(needed(round)) + " are needed";
        }
    }
    return "";
}

}  // namespace ddl::core
