#include "core/live/stop_wait.hpp"

#include <utility>
#include <vector>

#include "base/node_list.hpp"

namespace ddl::core {

// A repeated command waits for the same nodes. If the job was over before the first, nothing is left to confirm.
void StopWait::begin(Envelope done, const Overview& view, Instant now) {
    answer_by_ = answers_.empty() ? now + control::kWaitForStopConfirmations : answer_by_;
    answers_.push_back(std::move(done));
    if (std::exchange(has_begun_, true) || view.status.state == wire::JobState::kOver) {
        return;
    }
    lacks_quorum_ = view.lacks_quorum;
    for (std::size_t i = 0; i < view.peers.size(); ++i) {
        if (view.peers[i] != PeerId::kLocal && view.status.nodes[i].state != wire::NodeState::kLeaving) {
            unconfirmed_[view.peers[i]] = view.status.nodes[i].name;
            awaited_.insert(view.peers[i]);
        }
    }
}

void StopWait::on_confirmed(PeerId node) {
    unconfirmed_.erase(node);
    awaited_.erase(node);
}

// A node that closes its session may have ended, but it may also be looking for another coordinator.
void StopWait::on_node_gone(PeerId node) {
    awaited_.erase(node);
}

Envelopes StopWait::take_answers(Instant now) {
    if (answers_.empty() || (!awaited_.empty() && now < answer_by_)) {
        return {};
    }
    if (const std::string why = doubt(); !why.empty()) {
        for (Envelope& answer : answers_) {
            answer.message.body = control::Refusal{"the nodes in reach are stopping, but " + why};
        }
    }
    return std::exchange(answers_, {});
}

std::string StopWait::doubt() const {
    constexpr std::size_t kShown = 16;
    std::vector<std::string> names;
    for (const auto& [node, name] : unconfirmed_) {
        names.push_back(name);
    }
    if (!names.empty()) {
        return "no confirmation has come from " + node_list_text(names, kShown) + "; run `ddlaunch status` there";
    }
    return lacks_quorum_ ? "the lost nodes may have gone on with another coordinator; run `ddlaunch status` there" : "";
}

}  // namespace ddl::core
