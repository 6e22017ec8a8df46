// An election that an external service decides. The service is etcd (core/election/etcd_election.hpp). Any other
// service that can report the five service events of core/election/office_events.hpp would need no change here.
//
// The nodes do not vote, so the job can go on if its minimum number of nodes can reach the service. While the service
// is unreachable, the coordinator's leadership may expire although all nodes are healthy. If the job tolerates
// interruptions, the coordinator then keeps its round without granting leases, and carries on if it is re-elected
// before another round has been opened. Otherwise the expiry costs a new round, which does not count as a restart.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "core/election/election.hpp"
#include "core/election/mandate.hpp"

namespace ddl::core {

class ServiceElection : public Election {
public:
    explicit ServiceElection(bool tolerates_interruptions = false) : tolerant_(tolerates_interruptions) {
    }

    [[nodiscard]] std::vector<ElectionEffect> step(const ElectionEvent& event, Instant now) override;
    [[nodiscard]] std::optional<Instant> next_deadline() const override {
        return std::nullopt;
    }
    [[nodiscard]] std::unique_ptr<Mandate> mandate(const Lead& lead) const override;
    void describe(wire::Hello& hello) const override {
        hello.config = round_;
    }
    void reached_at(const wire::Contact& self) override {
        self_ = self;
    }

private:
    [[nodiscard]] std::vector<ElectionEffect> on_elected(const WonElection& won);
    [[nodiscard]] std::vector<ElectionEffect> on_other_elected(const FollowLeader& other);
    [[nodiscard]] std::vector<ElectionEffect> on_leader_said(const wire::Message& message);
    [[nodiscard]] std::vector<ElectionEffect> on_lead_lost(const LeadLost& lost);
    [[nodiscard]] std::vector<ElectionEffect> on_leader_lost(const LeaderLost& lost);

    bool tolerant_;
    // The round that the coordinator in this process is running.
    Generation in_progress_;
    // Set while that coordinator keeps its round although its leadership has expired. Holds the reason for the expiry.
    std::optional<std::string> lapsed_;
    // The incarnation of the coordinator that last welcomed this node.
    std::string session_with_;
    wire::Contact self_;
    Instant elected_until_{};
    std::optional<wire::Contact> leader_;    // the leader that the service named most recently
    bool leader_retired_ = false;            // whether that leader has itself announced that it retires
    std::optional<Term> session_term_;       // the term of the remote coordinator that has welcomed this node
    wire::RoundConfig round_;                // the last round that this node took part in
    int members_ = 0;                        // the number of nodes in round_
    std::map<PeerId, wire::Hello> waiting_;  // the agents that connected to this node before the election was decided
};

class ServiceMandate : public Mandate {
public:
    ServiceMandate(Term term, Predecessor predecessor, Instant until)
        : Mandate(std::move(predecessor)), term_(term), until_(until) {
    }

    [[nodiscard]] Term term() const override {
        return term_;
    }
    [[nodiscard]] std::optional<Instant> until() const override {
        return until_;
    }
    [[nodiscard]] bool is_lapsing(const Job& job) const override;
    [[nodiscard]] bool is_backed(const Job& job) const override {
        return !is_lapsing(job);
    }
    void propose(Job& job, Proposal& round) override;
    [[nodiscard]] bool has_agreed(const Job& job) const override;
    [[nodiscard]] std::optional<Handover> successor(const Job& job) const override;
    void on_news(Job& job, const CoordinatorEvent& event) override;

private:
    Term term_;
    Instant until_;
    std::optional<Generation> unwritten_;  // the proposed round, until the service confirms that it has stored it
};

}  // namespace ddl::core
