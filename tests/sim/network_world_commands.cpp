// `ddlaunch stop` and `drain` in the simulated world, and the resume of its training. This file stands in for
// run::LiveJob and for the job's notes.

#include <csignal>

#include "sim/network_world.hpp"

namespace ddl::sim {
namespace {

constexpr const char* kStopRequest = "stopping the job";

}  // namespace

void World::drain(int slot) {
    say(slot, "is drained");
    order_to_leave(slot, "this node leaves the job", false);
}

// The order and its confirmation travel over the sessions, as the only control messages of this world.
void World::stop() {
    const int slot = coordinator().value();
    say(slot, "is asked to stop the job");
    const core::Overview view = processes_[static_cast<std::size_t>(slot)].node->overview(now_).value();
    stopped_at_ = slot;
    stop_wait_.begin({core::kThisNode, {control::Done{}}}, view, now_);
    at(stop_wait_.next_deadline().value(), [this] { take_answer_to_stop(); });
    for (const PeerId peer : view.peers) {
        if (peer != PeerId::kLocal) {
            perform(slot, core::ToPort{peer, wire::ControlChunk{}});
        }
    }
    order_to_leave(slot, kStopRequest, true);
}

void World::order_to_leave(int slot, const std::string& request, bool job_stops) {
    Process& process = processes_[static_cast<std::size_t>(slot)];
    if (!std::exchange(process.is_signalled, true)) {
        core::SignalCame signal{SIGTERM, settings_.saves && works(slot), request};
        signal.job_stops = job_stops;
        deliver(slot, process.incarnation, core::AgentEvent(signal));
    }
}

bool World::take_control_message(int slot, const core::NodeEvent& event) {
    const auto* const order = std::get_if<core::LinkSaid>(&event);
    const auto* const answer = std::get_if<core::PortSaid>(&event);
    const bool is_order = order != nullptr && std::holds_alternative<wire::ControlChunk>(order->message);
    const bool is_answer = answer != nullptr && std::holds_alternative<wire::ControlChunk>(answer->message);
    if (const auto* const gone = std::get_if<core::PortGone>(&event); gone != nullptr && slot == stopped_at_) {
        stop_wait_.on_node_gone(gone->peer);
    } else if (is_answer) {
        stop_wait_.on_confirmed(answer->peer);
    } else if (is_order) {
        perform(slot, core::ToLink{wire::ControlChunk{}});
    }
    take_answer_to_stop();
    if (is_order || core::stop_request_in(event)) {
        order_to_leave(slot, kStopRequest, true);
        return true;
    }
    return is_answer;
}

void World::take_answer_to_stop() {
    for (const core::Envelope& answer : stop_wait_.take_answers(now_)) {
        is_stop_confirmed_ = std::holds_alternative<control::Done>(answer.message.body);
    }
}

// A round reaches the nodes that its coordinator knows of, and calls those that have left only if it has counted them.
void World::resume_training(int slot, Generation generation) {
    std::map<int, std::string> members;
    for (int other = 0; other < settings_.slots; ++other) {
        const Process& process = processes_[static_cast<std::size_t>(other)];
        if (works(other) && process.generation == generation && !process.workers.front().stopped) {
            members[other] = process.incarnation;
        }
    }
    if (!coordinator() || 2 * std::ssize(members) != rounds_[generation].world_size) {
        return;
    }
    say(slot, "resumes the training");
    std::size_t leavers = processes_[static_cast<std::size_t>(*coordinator())].node->overview(now_)->leavers;
    for (const auto& [holder, incarnation] : std::exchange(holders_, members)) {
        const Process& process = processes_[static_cast<std::size_t>(holder)];
        const bool has_left = process.is_signalled && !members.contains(holder);
        if (!alive(holder) || process.incarnation != incarnation || (has_left && leavers == 0)) {
            missed_holders_.insert(holder);
        } else if (has_left) {
            --leavers;
            ++holders_that_served_;
        }
    }
    for (int other = 0; other < settings_.slots; ++other) {
        deliver(other, processes_[static_cast<std::size_t>(other)].incarnation,
                core::AgentEvent(core::SnapshotsHeld{generation.number()}));
    }
}

}  // namespace ddl::sim
