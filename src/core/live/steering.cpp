#include "core/live/steering.hpp"

#include "base/node_list.hpp"
#include "base/text.hpp"
#include "core/say.hpp"

namespace ddl::core {
namespace {

std::string asked_by(const control::Request& request) {
    constexpr std::size_t kMost = 160;
    return ", as requested by " + printable(request.by.substr(0, kMost));
}

Steering::Decision order_for_all(const control::Body& order, const std::string& reason, const Overview& view) {
    Steering::Decision decision{{wire::EventKind::kSteered, reason}, {}};
    for (const PeerId peer : view.peers) {
        decision.orders.push_back({{Party::Way::kPort, peer}, {order}});
    }
    return decision;
}

Result<Steering::Decision> decide_size(const control::Request& request, const Overview& view) {
    const wire::JobStatus& job = view.status;
    const int nodes = std::get<control::ResizeJob>(request.command).nodes;
    if (nodes < job.min_nodes || nodes > job.max_nodes) {
        return fail(std::to_string(nodes) + " is outside the job's --nnodes " + std::to_string(job.min_nodes) + ":" +
                    std::to_string(job.max_nodes));
    }
    if (!view.sizes.contains(nodes)) {
        return fail(view.sizes.is_kept() ? view.sizes.why_kept
                                         : std::to_string(nodes) + " is not a multiple of the job's --node-multiple " +
                                               std::to_string(view.sizes.multiple));
    }
    std::string text = "the job is resized to " + std::to_string(nodes) + (nodes == 1 ? " node" : " nodes");
    text += asked_by(request);
    if (nodes > std::ssize(view.peers)) {
        text += "; it has only " + std::to_string(view.peers.size()) + " until more are started";
    }
    return order_for_all(control::SetSize{nodes, text}, text, view);
}

// Decides whether to accept `ddlaunch restart`. No orders are sent to the nodes, because the coordinator ends the
// round.
Result<Steering::Decision> decide_restart(const control::Request& request, const Overview& view) {
    if (view.status.state != wire::JobState::kRunning) {
        return fail("the job is between two rounds" + as_hint(view.status.waiting));
    }
    if (std::ssize(view.peers) < view.sizes.min) {
        return fail("nodes have finished and left, and too few remain for another round");
    }
    return Steering::Decision{{wire::EventKind::kSteered, "the workers restart" + asked_by(request)}, {}};
}

}  // namespace

Result<Steering::Decision> Steering::decide(const control::Request& request, const Overview& view) {
    if (std::holds_alternative<control::Unknown>(request.command)) {
        return fail("the job runs an older ddlaunch, which does not know this command");
    }
    if (std::holds_alternative<control::StopJob>(request.command)) {
        stop_ = "stopping job " + printable(view.status.job_id) + asked_by(request);
        return order_for_all(control::Leave{stop_, true}, stop_, view);
    }
    bool ends = !stop_.empty() || view.status.state == wire::JobState::kOver;
    if (!ends && std::holds_alternative<control::RestartJob>(request.command)) {
        // Allow a restart even if a node has finished, because other ranks may still hang.
        return decide_restart(request, view);
    }
    for (const wire::NodeStatus& node : view.status.nodes) {
        ends = ends || node.state == wire::NodeState::kFinished;
    }
    if (ends) {
        return fail("the job is ending");
    }
    return std::holds_alternative<control::DrainNode>(request.command) ? drain(request, view)
                                                                       : decide_size(request, view);
}

Result<Steering::Decision> Steering::drain(const control::Request& request, const Overview& view) {
    constexpr std::size_t kShown = 16;
    const std::string& wanted = std::get<control::DrainNode>(request.command).node;
    if (wanted.empty()) {  // An empty name would match any node whose address is empty.
        return fail("no node is named");
    }
    std::vector<std::string> names;
    std::vector<std::size_t> found;
    int others = 0;
    for (std::size_t i = 0; i < view.peers.size(); ++i) {
        const wire::NodeStatus& node = view.status.nodes[i];
        names.push_back(node.name);
        if (node.name == wanted || node.name.starts_with(wanted + ".") || node.address == wanted ||
            (node.group_rank >= 0 && std::to_string(node.group_rank) == wanted)) {
            found.push_back(i);
        } else if (node.state != wire::NodeState::kLeaving && !drained_.contains(view.peers[i])) {
            ++others;
        }
    }
    if (found.size() != 1) {
        return fail(found.empty() ? "unknown node " + wanted + "; the job's nodes are " + node_list_text(names, kShown)
                                  : "several nodes are called " + wanted + "; give an address or a node rank");
    }
    const wire::NodeStatus& node = view.status.nodes[found.front()];
    if (others < view.sizes.min) {
        return fail("without " + node.name + " the job has fewer nodes than its minimum of " +
                    std::to_string(view.sizes.min) + as_hint(view.sizes.why_kept) +
                    "; add another node first, or try ddlaunch stop");
    }
    if (node.coordinator && !view.can_hand_over) {
        return fail(node.name + " coordinates the job, and no other node can take over");
    }
    const PeerId peer = view.peers[found.front()];
    drained_.insert(peer);
    const std::string text = "node " + node.name + " leaves the job" + asked_by(request);
    return Decision{{wire::EventKind::kSteered, text, node.name},
                    {{{Party::Way::kPort, peer}, {control::Leave{text}}}}};
}

Envelopes Steering::standing_orders(PeerId node, std::optional<int> size) const {
    const Party to{Party::Way::kPort, node};
    if (!stop_.empty()) {
        return {{to, {control::Leave{stop_, true}}}};
    }
    if (size) {
        return {{to, {control::SetSize{*size}}}};
    }
    return {};
}

}  // namespace ddl::core
