// Implements one node's part in the election among a job's own nodes: it finds the coordinator, votes and campaigns.
//
// Ballot holds the voting rules, Campaign the candidacy, and VoterMandate the rights of an elected node. This class
// connects them to other agents. With takeover=off rounds have no voters, so only the endpoint's host ever leads. The
// table shows what the node does for each event (row) in each state (column).
//
//                | following a leader         | searching                           | leading
//  --------------+----------------------------+-------------------------------------+-------------------------
//  leader lost   | call the voters; search    | -                                   | -
//  leader silent | ask the voters who leads   | -                                   | -
//  retire        | search; stand if named     | -                                   | -
//  seek          | redirect to the leader     | answer when there is one            | redirect to itself
//  vote request  | no; but leave a leader     | yes or no, once its promise is over | no; redirect to itself
//                |  that is silent or has no  |                                     |
//                |  quorum for a candidate of |                                     |
//                |  a later term              |                                     |
//  vote          | -                          | count; lead with a majority         | -
//  redirect      | follow if it outranks      | follow                              | step down if it outranks
//  time          | -                          | stand; the host leads as an interim | tell the endpoints
//
// With each lease or round that a voter receives from its leader, it promises to vote for nobody else for one lease
// timeout. If the leader's connection closes, the promise ends at once. That is safe because a leader that is alive
// keeps its connections open until its workers are gone.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/election/ballot.hpp"
#include "core/election/campaign.hpp"
#include "core/election/claim.hpp"
#include "core/election/election.hpp"

namespace ddl::core {

class VoterElection : public Election {
public:
    // `endpoints` are the job's rendezvous endpoints, at which new nodes look for the coordinator.
    VoterElection(wire::JobConfig terms, wire::Contact self, std::vector<wire::Contact> endpoints);

    [[nodiscard]] std::vector<ElectionEffect> step(const ElectionEvent& event, Instant now) override;
    [[nodiscard]] std::optional<Instant> next_deadline() const override;
    [[nodiscard]] std::unique_ptr<Mandate> mandate(const Lead& lead) const override;
    void describe(wire::Hello& hello) const override;
    void reached_at(const wire::Contact& self) override;

private:
    struct Following {
        bool leader_has_quorum = true;
        // If the leader stays silent until this time, the node asks the voters whether another has been elected.
        std::optional<Instant> ask_at{};
        bool asks = false;
    };
    struct Searching {
        // The deadline for the Welcome of a leader to which this node was redirected.
        std::optional<Instant> welcome_by{};
        // When to warn that too few voters are left. By then every remaining voter has noticed the leader's loss.
        std::optional<Instant> stuck_at{};
        // When this node, as the endpoint's host, leads again if it has found no leader.
        std::optional<Instant> host_at{};
        // The vote requests that are put off until this node's promise to its former leader has expired.
        std::map<PeerId, wire::VoteRequest> requests{};
        // The connection of the candidate that this node has voted for.
        std::optional<PeerId> candidate{};
    };
    struct Leading {
        std::optional<Instant> announce_at{};
    };
    enum class Line : std::uint8_t { kDown, kUp, kRefused };

    void on_host();
    void on_welcome(const wire::Welcome& welcome);
    void on_leader_said(const wire::Message& message);
    void on_round(const wire::RoundConfig& round);
    void on_retire(const wire::Retire& retire);
    void on_leader_lost(bool ended);
    void on_caller(PeerId caller, const wire::Message& message);
    void on_caller_gone(PeerId caller);
    void on_vote_request(PeerId caller, const wire::VoteRequest& request);
    void on_call_up(const std::string& call);
    void on_call_said(const CallSaid& said);
    void on_call_down(const CallDown& down);
    void on_redirect(const wire::Redirect& redirect);
    void on_standing(const LeadsIn& standing);
    void on_term_lost(const TermLost& lost);
    void on_time();

    Searching& searching();  // enters the Searching state if necessary, and returns it
    void search(Duration head_start);
    void ask_who_leads();
    void stop_asking();
    [[nodiscard]] std::optional<std::string> reason_to_leave_leader(const wire::VoteRequest& request) const;
    void follow(const Claim& claim);
    void look_elsewhere();
    void stand();
    void proceed(Campaign::Progress progress);
    void lead(Lead office, const Claim& claim);
    void step_down(StepDown how);
    void note_other(const Claim& claim);
    [[nodiscard]] wire::Vote vote_on(const wire::VoteRequest& request);

    void call(const wire::Contact& contact);
    void call_voters();
    void hang_up();
    void say_to_calls(const wire::Message& message);
    void request_vote(const std::string& voter);
    void announce_leader();
    void report_ended_voters();
    void emit(ElectionEffect effect);

    template <class State>
    [[nodiscard]] bool is() const {
        return std::holds_alternative<State>(state_);
    }
    [[nodiscard]] wire::Redirect redirect() const;
    // Returns this node's contact as the rounds list it for the other nodes, or self_ if no round lists it.
    [[nodiscard]] wire::Contact own_contact() const;
    [[nodiscard]] Term next_term() const;

    wire::JobConfig terms_;
    wire::Contact self_;
    std::vector<wire::Contact> endpoints_;
    bool is_host_ = false;
    Instant now_{};
    std::variant<Following, Searching, Leading> state_ = Searching{};
    Ballot ballot_;
    Instant promise_until_{};
    Campaign campaign_;
    // The current leader: this node, the node that it follows, or a node to which it was redirected.
    std::optional<Claim> leader_;
    // The highest claim to lead that another node has made since this node last opened a round.
    std::optional<Claim> elsewhere_;
    // A leader that has just ended, and until when redirects to it are ignored. Other nodes may not have noticed yet.
    std::optional<std::pair<Claim, Instant>> ended_;
    // The incarnation of the last leader that was ignored for its release. Each such leader is named only once.
    std::string welcomed_by_;  // the incarnation of the coordinator that this node has followed last
    std::string ignored_leader_;
    Term highest_term_seen_ = 0;
    // The voters of the leader's last round. This node asks them who leads when the leader is lost.
    std::vector<wire::Contact> leader_round_voters_;
    std::map<std::string, Line> calls_;
    std::set<PeerId> seekers_;  // the connected agents that want to be told of every new leader
    std::vector<ElectionEffect> effects_;
};

}  // namespace ddl::core
