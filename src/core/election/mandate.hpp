// A coordinator's right to act: the half of an Election that the coordinator sees.
//
// Made by the election for one term of office, and owned by the coordinator. Each round goes through it in this order:
//
//   is_backed() -> win_election() -> propose() -> has_agreed() -> on_opened()
//
// This class itself is the mandate of a coordinator that nobody can replace (one node, or takeover=off): it never ends
// and asks nobody. VoterMandate asks the last round's voters; ServiceMandate asks etcd.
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
    wire::Retire word;  // for all agents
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
    // The coordinator gathers nodes, but is not elected yet: its term may still rise.
    [[nodiscard]] virtual bool is_interim() const {
        return false;
    }

    // ---- may act until ----
    [[nodiscard]] virtual std::optional<Instant> until() const {
        return std::nullopt;  // for ever
    }
    // It is about to end by no node's fault: whoever leaves now is not lost.
    [[nodiscard]] virtual bool is_lapsing(const Job& /*job*/) const {
        return false;
    }
    // For people: why it does not hold at that time.
    [[nodiscard]] virtual std::string lack_text(Instant /*at*/) const {
        return "";
    }

    // ---- a round is agreed on ----
    [[nodiscard]] virtual Turnout turnout(const Job& job, const RoundHistory& history) const {
        return succession_.turnout(job, history);
    }
    // A round could be agreed on now.
    [[nodiscard]] virtual bool is_backed(const Job& /*job*/) const {
        return true;
    }
    // An interim coordinator asks to be elected. False: not yet; it is asked again after each answer.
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

    // Who could coordinate if this node left.
    [[nodiscard]] virtual std::optional<Handover> successor(const Job& /*job*/) const {
        return std::nullopt;
    }

    // ---- what the coordinator passes on; any of it may end the term (effect TermLost) ----
    // False: the agent follows a later coordinator.
    [[nodiscard]] virtual bool admits(Job& /*job*/, const wire::Hello& /*hello*/) {
        return true;
    }
    [[nodiscard]] static bool is_addressed_by(const wire::Message& message) {
        return std::holds_alternative<wire::Accepted>(message) || std::holds_alternative<wire::Vote>(message) ||
               std::holds_alternative<wire::Retire>(message);
    }
    // Not empty: why that agent must be dropped.
    [[nodiscard]] virtual std::string on_message(Job& /*job*/, PeerId /*id*/, const wire::Message& /*message*/) {
        return "";
    }
    virtual void on_lease_confirmed(const Peer& /*peer*/, Instant /*sent_at*/) {
    }
    // Who is ready for a forming round may have changed.
    virtual void on_turnout(const Job& /*job*/) {
    }
    virtual void on_gone(const Peer& /*peer*/) {
    }
    // Comes before on_gone(), unless the coordinator itself has dropped the peer, which may then live on.
    virtual void on_hung_up(const Peer& /*peer*/, Instant /*now*/) {
    }
    virtual void on_news(Job& /*job*/, const CoordinatorEvent& /*of_the_election*/) {
    }

private:
    Succession succession_;
};

}  // namespace ddl::core
