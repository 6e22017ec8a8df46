// One voter's tries to be elected: when it stands, in which term, and who has voted for it.
//
// Owned by VoterElection, which sends and receives for it. Voters stand one after the other, in the order of the last
// round, so that campaigns seldom meet. A trial comes first and binds nobody: a node that has only lost its own link
// disturbs no other.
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

    // Ends any try, and plans the next one: at `earliest` for the first voter. Only voters stand.
    void plan(const Ballot& ballot, Instant earliest);
    void bring_forward(const Ballot& ballot, Instant earliest);
    void stop();
    void withdraw();  // for good
    [[nodiscard]] bool may_stand(const Ballot& ballot) const {
        return turn(ballot).has_value();
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return next_try_;
    }

    void begin_trial(const Ballot& ballot, Term term, Instant now);
    // The coordinator that leaves has named this voter, and passed on its vote and its proxies.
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
    [[nodiscard]] std::optional<Duration> turn(const Ballot& ballot) const;  // after the first voter's

    std::string self_;
    bool withdrawn_ = false;
    std::optional<Instant> next_try_;
    std::optional<Try> try_;
};

// The time that others leave to a candidate that has their vote, or that was named by its predecessor.
inline constexpr Duration kHeadStart = std::chrono::seconds(1);

}  // namespace ddl::core
