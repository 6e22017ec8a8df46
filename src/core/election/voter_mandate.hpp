// The mandate (right to coordinate) that a job's own nodes grant. Each round names its voters, and a majority of those
// voters must agree to the next round.
//
// A coordinator that won a campaign starts with its term and the last rounds. The endpoint's host knows neither, and
// starts as an interim coordinator: it learns both from the agents' Hello messages, and has the voters elect it before
// it proposes a round. If no Hello reports a round, there are no voters, and the job begins.
//
// The coordinator also votes as a proxy for a voter whose process is known to have ended. That is known in three cases:
//   - the voter left in order, and said so;
//   - it listened where this process listens now, and nobody here has heard of an election since;
//   - MAX nodes are here, and so is every voter or a new agent on its host. A spare that has ended may be missing.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "core/election/claim.hpp"
#include "core/election/mandate.hpp"
#include "core/election/quorum.hpp"

namespace ddl::core {

class VoterMandate : public Mandate {
public:
    // `elsewhere` is the claim of another coordinator that this process has heard of but cannot reach, if there is one.
    VoterMandate(Duration lease, const std::string& self, Term term, const Predecessor& predecessor,
                 std::optional<Claim> elsewhere);

    [[nodiscard]] Term term() const override {
        return term_;
    }
    [[nodiscard]] bool is_interim() const override {
        return interim_.has_value();
    }
    [[nodiscard]] std::optional<Instant> until() const override {
        return quorum_.until();
    }
    [[nodiscard]] std::string lack_text(Instant at) const override {
        return quorum_.text(at);
    }

    [[nodiscard]] Turnout turnout(const Job& job, const RoundHistory& history) const override;
    [[nodiscard]] bool is_backed(const Job& job) const override;
    [[nodiscard]] bool win_election(Job& job) override;
    void propose(Job& job, Proposal& round) override;
    [[nodiscard]] bool has_agreed(const Job& job) const override;
    void on_opened(const Proposal& round) override;
    void revise_voters(Job& job) override;
    [[nodiscard]] std::optional<Handover> successor(const Job& job) const override;

    [[nodiscard]] bool admits(Job& job, const wire::Hello& hello) override;
    [[nodiscard]] std::string on_message(Job& job, PeerId id, const wire::Message& message) override;
    void on_lease_confirmed(const Peer& peer, Instant sent_at) override;
    void on_turnout(const Job& job) override;
    void on_gone(const Peer& peer) override;
    void on_hung_up(const Peer& peer, Instant now) override;
    void on_news(Job& job, const CoordinatorEvent& event) override;

private:
    struct Interim {
        Term highest_term_of_others = 0;
        Term asked_in = 0;
        std::set<PeerId> asked{};
    };

    struct Revision {
        wire::RoundConfig config;
        Instant repeat_at;  // the proposal is sent again then, in case a broken session has lost it
    };

    void ask_voters(Job& job, const wire::RoundConfig& config);
    void learn_from(const Job& job, const wire::Hello& hello);
    [[nodiscard]] std::set<std::string> replaced_voters(const Job& job) const;

    Term term_;
    std::optional<Interim> interim_;
    Quorum quorum_;
    std::optional<Claim> elsewhere_;
    // The version of the latest proposal since the last round opened.
    wire::RoundVersion proposed_;
    // A proposed change to the current round's voters. It is set until the voters have agreed to it.
    std::optional<Revision> revision_;
    // The incarnation of the voting spare, if that spare closed its connection before its promise expired.
    std::string ended_spare_;
    // The voters that have said yes: to the election while the coordinator is interim, and afterwards to the proposal.
    std::set<std::string> votes_;
};

}  // namespace ddl::core
