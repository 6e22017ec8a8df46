// A Mandate is a coordinator's right to act. It is the part of an Election that the coordinator sees.
//
// The election creates one mandate for each term of leadership, and the coordinator owns it. To open a round, the
// coordinator calls is_backed(), win_election(), propose(), has_agreed() and on_opened(), in this order.
//
// The base class serves a coordinator that cannot be replaced (one node, or takeover=off): it never expires, and needs
// nobody's agreement. VoterMandate asks the last round's voters, and ServiceMandate asks etcd.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "core/election/succession.hpp"
#include "core/rounds/job.hpp"
#include "core/rounds/proposal.hpp"

namespace ddl::core {

struct Handover {
    PeerId to{};
    wire::Retire word;  // the message that announces the handover to all agents
};

class Mandate {
public:
    explicit Mandate(Predecessor predecessor = {}) : succession_(std::move(predecessor)) {
    }
    virtual ~Mandate() = default;

    [[nodiscard]] Succession& succession() {
        return succession_;
    }
    [[nodiscard]] virtual Term term() const {
        return 0;
    }
    // Whether the coordinator already gathers nodes but has not been elected yet. Its term may still rise then.
    [[nodiscard]] virtual bool is_interim() const {
        return false;
    }

    // ---- how long the coordinator may act ----
    [[nodiscard]] virtual std::optional<Instant> until() const {
        return std::nullopt;  // the mandate never expires
    }
    // Whether the mandate is about to expire through no node's fault. A node that leaves then does not count as lost.
    [[nodiscard]] virtual bool is_lapsing(const Job& /*job*/) const {
        return false;
    }
    // Returns a text for the user that explains why the mandate does not hold at the given time.
    [[nodiscard]] virtual std::string lack_text(Instant /*at*/) const {
        return "";
    }

    // ---- obtaining agreement on a round ----
    [[nodiscard]] virtual Turnout turnout(const Job& job, const RoundHistory& history) const {
        return succession_.turnout(job, history);
    }
    // Whether the coordinator has enough support to get a round agreed on now.
    [[nodiscard]] virtual bool is_backed(const Job& /*job*/) const {
        return true;
    }
    // Asks the voters to elect an interim coordinator, and returns true once it is elected. After false, the
    // coordinator calls this function again whenever a voter has answered.
    [[nodiscard]] virtual bool win_election(Job& /*job*/) {
        return true;
    }
    // Names the round's voters, and asks for agreement. Replaces any earlier proposal.
    virtual void propose(Job& /*job*/, Proposal& /*round*/) {
    }
    [[nodiscard]] virtual bool has_agreed(const Job& /*job*/) const {
        return true;
    }
    virtual void on_opened(const Proposal& /*round*/) {
        succession_.on_opened();
    }
    // Adapts the voters of the last round to the spares that have come or gone since it opened.
    virtual void revise_voters(Job& /*job*/) {
    }

    // Returns the node that could become the coordinator if this node left, or nullopt if there is none.
    [[nodiscard]] virtual std::optional<Handover> successor(const Job& /*job*/) const {
        return std::nullopt;
    }

    // ---- events that the coordinator passes on; each of them may end the term by emitting TermLost ----
    // Whether the agent that sent `hello` may join. Returns false if it follows a coordinator of a later term.
    [[nodiscard]] virtual bool admits(Job& /*job*/, const wire::Hello& /*hello*/) {
        return true;
    }
    [[nodiscard]] static bool is_addressed_by(const wire::Message& message) {
        return std::holds_alternative<wire::Accepted>(message) || std::holds_alternative<wire::Vote>(message) ||
               std::holds_alternative<wire::Retire>(message);
    }
    // Handles an agent's election message. Returns the reason why the agent must be dropped, or "" if it may stay.
    [[nodiscard]] virtual std::string on_message(Job& /*job*/, PeerId /*id*/, const wire::Message& /*message*/) {
        return "";
    }
    virtual void on_lease_confirmed(const Peer& /*peer*/, Instant /*sent_at*/) {
    }
    // Called when the set of nodes that are ready for the next round may have changed.
    virtual void on_turnout(const Job& /*job*/) {
    }
    virtual void on_gone(const Peer& /*peer*/) {
    }
    // Called before on_gone() when the peer's end has closed the connection. It is not called if the coordinator itself
    // has dropped the peer, whose process may then still be alive.
    virtual void on_hung_up(const Peer& /*peer*/, Instant /*now*/) {
    }
    virtual void on_news(Job& /*job*/, const CoordinatorEvent& /*of_the_election*/) {
    }

private:
    Succession succession_;
};

}  // namespace ddl::core
