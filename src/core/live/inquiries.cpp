#include "core/live/inquiries.hpp"

#include <algorithm>
#include <utility>

#include "core/deadline.hpp"
#include "core/live/diagnosis.hpp"

namespace ddl::core {

Letters Inquiries::begin(Party asker, const wire::LiveWord& request, Overview view, bool pass_on, Instant now) {
    using Kind = wire::LiveWord::Kind;
    constexpr int kAllStacksBytes = 2 << 20;  // the answer shares a connection with the leases
    constexpr int kStackBytes = 4096;
    if (open_.size() >= kMostOpen) {
        return {{asker, {Kind::kRefusal, request.id, "the job has too many open requests; try again"}}};
    }
    const bool stacks = request.kind == Kind::kStacks;
    const int stack_bytes = std::min(kStackBytes, kAllStacksBytes / std::max(view.status.world_size, 1));
    Open& open = open_[++last_id_];
    const bool sampled = request.sampling_window() > Duration::zero();
    open.window = pass_on ? std::nullopt : request.sampling_window();
    open.stacks = stacks;
    open.until = now + std::chrono::seconds((stacks && !sampled ? 10 : 2) + (pass_on ? 1 : 0));
    Letters letters;
    if (request.steers()) {
        open.answer = {
            asker,
            {Kind::kRefusal, request.id, "the coordinator has not answered, but may still carry out the request"}};
    } else {
        open.answer = {asker, {.kind = Kind::kAnswer, .id = request.id, .status = std::move(view.status)}};
        wire::LiveWord report{Kind::kReport, last_id_};
        report.number = !stacks || pass_on ? 0 : sampled ? -stack_bytes : stack_bytes;
        if (open.window) {
            report.set_sampling_window(*open.window);
        }
        for (std::size_t i = 0; i < view.peers.size(); ++i) {
            const Party node{Party::Way::kPort, view.peers[i]};
            open.awaited[node] = i;
            letters.push_back({node, report});
        }
    }
    if (pass_on) {
        open.awaited[kRemoteCoordinator] = 0;
        letters.push_back({kRemoteCoordinator, {request.kind, last_id_, request.text, request.number, "", request.by}});
    }
    return letters;
}

Letters Inquiries::on_answer(Party from, wire::LiveWord answer) {
    const auto found = open_.find(answer.id);
    if (found == open_.end() || !found->second.awaited.contains(from)) {
        return {};
    }
    Open& open = found->second;
    const std::size_t place = open.awaited.extract(from).mapped();
    if (from == kRemoteCoordinator) {
        answer.id = open.answer.word.id;
        open.answer.word = std::move(answer);
        open.awaited.clear();
    } else if (!answer.status.nodes.empty()) {
        wire::JobStatus& status = open.answer.word.status;
        wire::NodeStatus& node = status.nodes.at(place);
        wire::NodeStatus& told = answer.status.nodes.front();
        node.answered = true;
        node.pid = told.pid;
        if (answer.status.generation == status.generation) {  // else they are the ranks of another round
            node.logs = std::move(told.logs);
            node.ranks = std::move(told.ranks);
            status.store = answer.status.store;
        }
    }
    return open.awaited.empty() ? Letters{conclude(std::move(open_.extract(found).mapped()))} : Letters{};
}

Letter Inquiries::conclude(Open open) {
    wire::JobStatus& status = open.answer.word.status;
    if (open.window) {
        status.diagnosis = diagnose(status, *open.window);
    }
    for (wire::NodeStatus& node : status.nodes) {
        for (wire::RankStatus& rank : node.ranks) {
            if (rank.profile && !open.stacks) {
                rank.profile->places.clear();
            }
        }
    }
    return std::move(open.answer);
}

Letters Inquiries::on_time(Instant now) {
    Letters letters;
    for (auto one = open_.begin(); one != open_.end();) {
        if (one->second.until <= now) {
            letters.push_back(conclude(std::move(one->second)));
            one = open_.erase(one);
        } else {
            ++one;
        }
    }
    return letters;
}

std::optional<Instant> Inquiries::next_deadline() const {
    std::optional<Instant> next;
    for (const auto& [id, open] : open_) {
        next = earliest({next, open.until});
    }
    return next;
}

}  // namespace ddl::core
