#include "run/live/client_checks.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/text.hpp"

namespace ddl::run {
namespace {

// A question or its answer is lost if a session ends, so open questions are repeated. The pause doubles, because the
// repetitions pile up in the queue of an agent that is only slow.
constexpr Duration kFirstRepeatPause = std::chrono::seconds(2);
constexpr Duration kLongestRepeatPause = std::chrono::seconds(30);
constexpr std::size_t kMostOpenQuestions = 1024;

}  // namespace

ClientChecks::ClientChecks(net::Loop& loop, const core::Node& node, Neighbours& neighbours, Send send)
    : node_(node), neighbours_(neighbours), send_(std::move(send)), timer_(loop) {
}

void ClientChecks::ask(const net::SocketEnd& client, const net::SocketEnd& server, net::ClientVerdict done) {
    waiting_.push_back({std::move(done), {client.address, client.port, server.address, server.port}});
    send_waiting();
}

void ClientChecks::send_waiting() {
    while (!waiting_.empty() && open_.size() < kMostOpenQuestions) {
        if (open_.empty()) {
            repeat_after(kFirstRepeatPause);
        }
        const Question& question = open_[++last_id_] = std::move(waiting_.front());
        waiting_.pop_front();
        send(last_id_, question);
    }
}

void ClientChecks::send(std::uint64_t id, const Question& question) {
    send_(node_.coordinates() ? core::kThisNode : core::kRemoteCoordinator, {question.message, id});
}

void ClientChecks::repeat_after(Duration pause) {
    timer_.start(pause, [this, pause] {
        for (const auto& [id, question] : open_) {
            send(id, question);
        }
        if (!open_.empty()) {
            repeat_after(std::min(2 * pause, kLongestRepeatPause));
        }
    });
}

void ClientChecks::on_question(core::Party from, std::uint64_t id, control::CheckClient question) {
    const auto objection = [this, &question] {
        return neighbours_.objection({question.client_address, question.client_port},
                                     {question.store_address, question.store_port});
    };
    if (from == core::kRemoteCoordinator) {
        send_(from, {control::ClientChecked{question.asker, objection()}, id});
    } else if (const auto member = node_.member_at(question.client_address); member && member != PeerId::kLocal) {
        question.asker = from.peer;
        send_({core::Party::Way::kPort, *member}, {std::move(question), id});
    } else if (member || node_.coordinated_round().counter > 0) {  // Between rounds, the question is asked again.
        on_answer(core::kThisNode, id,
                  {from.peer, member ? objection() : "because no node of the job has this address; see --store-allow"});
    }
}

void ClientChecks::on_answer(core::Party from, std::uint64_t id, const control::ClientChecked& answer) {
    if (from != core::kRemoteCoordinator && answer.asker != PeerId::kLocal) {
        send_({core::Party::Way::kPort, answer.asker}, {answer, id});
    } else if (const auto question = open_.extract(id)) {
        question.mapped().done(printable(answer.objection));
        send_waiting();
    }
}

}  // namespace ddl::run
