#include "run/live/client_checks.hpp"

#include <chrono>
#include <utility>

#include "base/text.hpp"
#include "os/clock.hpp"

namespace ddl::run {
namespace {

constexpr auto kClientCheckLimit = std::chrono::seconds(5);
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
        if (!std::exchange(is_timed_, true)) {
            timer_.start(kClientCheckLimit, [this] { on_time(); });
        }
        Question& question = open_[++last_id_] = std::move(waiting_.front());
        waiting_.pop_front();
        question.until = os::now() + kClientCheckLimit;
        send_(node_.coordinates() ? core::kThisNode : core::kRemoteCoordinator, {question.message, last_id_});
    }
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
    } else {
        on_answer(core::kThisNode, id, {from.peer, member ? objection() : ""});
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

void ClientChecks::on_time() {
    while (!open_.empty() && open_.begin()->second.until <= os::now()) {
        open_.extract(open_.begin()).mapped().done("");
    }
    is_timed_ = !open_.empty();
    if (is_timed_) {
        timer_.start(open_.begin()->second.until - os::now(), [this] { on_time(); });
    }
    send_waiting();
}

}  // namespace ddl::run
