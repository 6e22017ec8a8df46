#include "run/output/debug_lines.hpp"

#include <array>
#include <cstdio>

#include "base/plural.hpp"
#include "base/text.hpp"

namespace ddl::run {
namespace {

std::string text_of(Duration span) {
    std::array<char, 32> text{};
    std::snprintf(text.data(), text.size(), "%.3f s", seconds(span));
    return text.data();
}

std::string text_of(const wire::Contact& contact) {
    return contact.name + " (" + host_and_port(contact.address, contact.port) + ")";
}

std::string text_of(const wire::VoteRequest& request) {
    return (request.trial ? "a trial vote for " : "a vote for ") + text_of(request.candidate) + " in term " +
           std::to_string(request.term);
}

std::string text_of(const wire::Vote& vote) {
    return std::string(vote.granted ? "grants" : "refuses") + (vote.trial ? " a trial vote" : " its vote") +
           " in term " + std::to_string(vote.term);
}

}  // namespace

std::string DebugLines::of(const core::NodeEvent& event, Instant now) {
    now_ = now;
    return std::visit([this](const auto& one) { return on(one); }, event);
}

std::string DebugLines::of(const core::NodeEffect& effect, Instant now) {
    now_ = now;
    return std::visit([this](const auto& one) { return on(one); }, effect);
}

std::string DebugLines::name_of(PeerId peer) const {
    const auto found = peers_.find(peer);
    return found != peers_.end() ? found->second : "agent " + std::to_string(static_cast<std::uint32_t>(peer));
}

// ---- meeting ----------------------------------------------------------------------------------------------------

std::string DebugLines::on(const core::OwnsEndpoint& /*event*/) {
    return "the endpoint points to this node, so it is the coordinator";
}

std::string DebugLines::on(const core::PortOpened& event) {
    return "other agents reach this one at port " + std::to_string(event.port);
}

std::string DebugLines::on(const core::PortSaid& event) {
    if (const auto* const hello = std::get_if<wire::Hello>(&event.message)) {
        const wire::NodeFacts& node = hello->node;
        peers_[event.peer] = node.name;
        return node.name + " asks to join: " + counted_text(node.workers, "worker") + ", address " +
               (node.announced_address.empty() ? node.connection_address : node.announced_address) +
               (hello->last == Generation{} ? "" : ", last generation " + std::to_string(hello->last.number()));
    }
    if (const auto* const request = std::get_if<wire::VoteRequest>(&event.message)) {
        return name_of(event.peer) + " asks for " + text_of(*request);
    }
    return "";
}

std::string DebugLines::on(const core::PortGone& event) {
    const std::string name = name_of(event.peer);
    peers_.erase(event.peer);
    return name + " disconnected: " + event.why;
}

std::string DebugLines::on(const core::LinkUp& event) {
    return "connected to the coordinator" + (event.host.empty() ? "" : " at " + host_and_port(event.host, event.port)) +
           (event.own_address.empty() ? "" : ", from " + event.own_address);
}

std::string DebugLines::on(const core::LinkDown& event) {
    return "lost the connection to the coordinator: " + event.why;
}

std::string DebugLines::on(const core::Dial& effect) {
    return effect.leader ? "dialling " + text_of(*effect.leader) : "dialling the endpoint";
}

// ---- votes ------------------------------------------------------------------------------------------------------

std::string DebugLines::on(const core::SayTo& effect) {
    const auto* const request = std::get_if<wire::VoteRequest>(&effect.message);
    return request == nullptr ? "" : "asking " + effect.incarnation + " for " + text_of(*request);
}

std::string DebugLines::on(const core::CallSaid& event) {
    const auto* const vote = std::get_if<wire::Vote>(&event.message);
    return vote == nullptr ? "" : event.incarnation + " " + text_of(*vote);
}

std::string DebugLines::on(const core::ToPort& effect) {
    const auto* const vote = std::get_if<wire::Vote>(&effect.message);
    return vote == nullptr ? "" : "this node " + text_of(*vote) + " to " + name_of(effect.peer);
}

// ---- rounds -----------------------------------------------------------------------------------------------------

std::string DebugLines::on(const core::AgentEvent& event) {
    return std::visit([this](const auto& one) { return on(one); }, event);
}

std::string DebugLines::on(const core::StorePrepared& event) {
    return "port " + std::to_string(event.port) + " is reserved for the next round's worker store";
}

std::string DebugLines::on(const core::StartWorkers& effect) {
    const wire::Assignment& round = effect.assignment;
    round_ = round.round();
    base_rank_ = round.base_rank;
    begun_ = now_;
    return "round " + std::to_string(round_) + " begins: node rank " + std::to_string(round.group_rank) + " of " +
           std::to_string(round.group_world_size) + ", first rank " + std::to_string(round.base_rank) +
           ", world size " + std::to_string(round.world_size) + ", worker store at " +
           host_and_port(round.master_addr, round.master_port) +
           (closed_ ? ", " + text_of(now_ - *closed_) + " after the previous round ended" : "");
}

std::string DebugLines::on(const core::WorkerStarted& event) {
    return "rank " + std::to_string(base_rank_ + event.local_rank) + " runs as pid " + std::to_string(event.pid) +
           ", " + text_of(now_ - begun_) + " after the round's start";
}

std::string DebugLines::on(const core::WorkerEnded& event) {
    return "rank " + std::to_string(base_rank_ + event.local_rank) +
           (event.signalled ? " ended by " + signal_name(event.status)
                            : " exited with code " + std::to_string(event.status)) +
           ", " + text_of(now_ - begun_) + " after the round's start";
}

std::string DebugLines::on(const core::CloseStore& /*effect*/) {
    if (round_ == 0 || closed_ > begun_) {
        return "";
    }
    closed_ = now_;
    return "round " + std::to_string(round_) + " is over after " + text_of(now_ - begun_);
}

}  // namespace ddl::run
