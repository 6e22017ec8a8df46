// Which voters a coordinator needs, and until when enough of them have promised to vote for nobody else.
//
// Owned by VoterMandate. A new coordinator needs more than half of the voters of each round that may have been the
// last. Once it has opened a round it needs half of that round's: so a cut in two equal halves is won by its side. A
// voter counts its promise from when it heard the coordinator; the coordinator counts from when it spoke, which is
// earlier.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/time.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

class Quorum {
public:
    Quorum(Duration lease, std::string self) : lease_(lease), self_(std::move(self)) {
    }

    // `proxies`: voters whose processes have ended, and whose votes this coordinator casts.
    void challenge(std::vector<wire::RoundConfig> rounds, std::set<std::string> proxies = {});
    void add_proxy(const std::string& voter) {
        proxies_.insert(voter);
    }
    // This coordinator has opened that round. None of its voters has learned of it before `proposed`.
    void agreed(const wire::RoundConfig& round, Instant proposed);
    // The voters of that round have changed. Promises and proxies stay as they are.
    void revised(const wire::RoundConfig& round) {
        rounds_ = {round};
    }

    void on_answer(const std::string& voter, Instant spoken);  // it has answered what was sent to it at `spoken`
    void lost(const std::string& voter);

    [[nodiscard]] const std::vector<wire::RoundConfig>& rounds() const {
        return rounds_;
    }
    [[nodiscard]] const std::set<std::string>& proxies() const {
        return proxies_;
    }
    [[nodiscard]] Generation latest() const {
        return rounds_.empty() ? Generation{} : rounds_.back().generation;
    }
    [[nodiscard]] const std::string& origin() const {
        return rounds_.empty() ? self_ : rounds_.back().origin;
    }
    [[nodiscard]] bool enough(std::set<std::string> votes) const;        // together with its own and its proxies'
    [[nodiscard]] Instant promise_of(const wire::Contact& voter) const;  // when it ends
    // nullopt: for ever, since nobody else could be elected. In the past: it has no quorum.
    [[nodiscard]] std::optional<Instant> until() const;
    [[nodiscard]] std::string text(Instant now) const;  // "2 of the 5 voters of round 3 are here, 3 are needed"

private:
    [[nodiscard]] int needed(const wire::RoundConfig& round) const;

    Duration lease_;
    std::string self_;
    std::vector<wire::RoundConfig> rounds_;
    bool challenger_ = false;
    std::set<std::string> proxies_;
    std::map<std::string, Instant> spoken_;
};

}  // namespace ddl::core
