#include "run/live/drain_outcomes.hpp"

#include <vector>

#include "os/wall_clock.hpp"

namespace ddl::run {
namespace {

std::string key_of_drain(std::uint64_t ticket) {
    return "drain/" + std::to_string(ticket) + "/outcome";
}

}  // namespace

// The time only keeps the tickets of successive coordinators apart. Tickets are never ordered.
std::uint64_t DrainOutcomes::on_accepted(PeerId node) {
    const auto ticket = static_cast<std::uint64_t>(os::wall_now().time_since_epoch() / std::chrono::microseconds(1));
    accepted_[ticket] = node;
    return ticket;
}

void DrainOutcomes::on_node_gone(PeerId node) {
    for (const auto& [ticket, drained] : accepted_) {
        if (drained == node && !outcome(ticket)) {
            notes_.put({key_of_drain(ticket), "the node was lost before it had left in order; see ddlaunch status"});
        }
    }
}

void DrainOutcomes::on_order(std::uint64_t ticket) {
    ordered_[ticket] = notes_.holding_round().value_or(0);
}

void DrainOutcomes::on_own_end(bool are_parts_needed) {
    for (const auto& [ticket, resumed_round] : ordered_) {
        std::string problem;
        if (are_parts_needed) {
            problem = "the node has left before the job resumed without it; keep its snapshot directory";
        } else if (notes_.known().has_lost_steps_after(resumed_round)) {
            problem =
                "the node has left, but the job lacked parts of its snapshot and has gone back to an earlier step";
        }
        notes_.put({key_of_drain(ticket), problem});
    }
}

std::optional<std::string> DrainOutcomes::outcome(std::uint64_t ticket) const {
    const std::vector<wire::JobNote> found = notes_.known().with_prefix(key_of_drain(ticket));
    return found.empty() ? std::nullopt : std::optional(found.front().text);
}

}  // namespace ddl::run
