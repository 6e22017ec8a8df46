#include "run/live/client_checks.hpp"

#include <chrono>
#include <utility>

#include "base/text.hpp"
#include "os/clock.hpp"

namespace ddl::run {
namespace {

constexpr auto kClientCheckLimit = std::chrono::seconds(5);

std::string end_text(const net::SocketEnd& end) {
    return end.address + " " + std::to_string(end.port);
}

net::SocketEnd parse_end(std::string_view address, std::string_view port) {
    return {std::string(address), static_cast<std::uint16_t>(parse_integer(port).value_or(0))};
}

}  // namespace

ClientChecks::ClientChecks(net::Loop& loop, const core::Node& node, Neighbours& neighbours, Send send)
    : node_(node), neighbours_(neighbours), send_(std::move(send)), timer_(loop) {
}

void ClientChecks::ask(const net::SocketEnd& client, const net::SocketEnd& server, net::ClientVerdict done) {
    if (open_.empty()) {
        timer_.start(kClientCheckLimit, [this] { on_time(); });
    }
    open_[++last_id_] = {std::move(done), os::now() + kClientCheckLimit};
    send_(node_.coordinates() ? core::kThisNode : core::kRemoteCoordinator,
          {wire::LiveWord::Kind::kCheckClient, last_id_, end_text(client) + " " + end_text(server)});
}

void ClientChecks::on_word(core::Party from, wire::LiveWord word) {
    const bool is_question = word.kind == wire::LiveWord::Kind::kCheckClient;
    if (from != core::kRemoteCoordinator) {
        is_question ? route_question(from, std::move(word)) : route_answer(std::move(word));
    } else if (is_question) {
        std::string objection = objection_to(word.text);
        answer(std::move(word), std::move(objection));
    } else {
        word.number = static_cast<int>(PeerId::kLocal);
        route_answer(std::move(word));
    }
}

void ClientChecks::route_question(core::Party from, wire::LiveWord question) {
    question.number = static_cast<int>(from.peer);
    const std::optional<PeerId> member = node_.member_at(question.text.substr(0, question.text.find(' ')));
    if (member && member != PeerId::kLocal) {
        send_({core::Party::Way::kPort, *member}, std::move(question));
        return;
    }
    question.text = member ? objection_to(question.text) : "";
    question.kind = wire::LiveWord::Kind::kClientChecked;
    route_answer(std::move(question));
}

void ClientChecks::answer(wire::LiveWord question, std::string objection) {
    send_(core::kRemoteCoordinator,
          {wire::LiveWord::Kind::kClientChecked, question.id, std::move(objection), question.number});
}

void ClientChecks::route_answer(wire::LiveWord answer) {
    if (const auto asker = static_cast<PeerId>(answer.number); asker != PeerId::kLocal) {
        send_({core::Party::Way::kPort, asker}, std::move(answer));
    } else if (const auto question = open_.extract(answer.id)) {
        question.mapped().done(printable(answer.text));
    }
}

std::string ClientChecks::objection_to(const std::string& ends) {
    const std::vector<std::string_view> parts = split(ends, ' ');
    return parts.size() == 4 ? neighbours_.objection(parse_end(parts[0], parts[1]), parse_end(parts[2], parts[3])) : "";
}

void ClientChecks::on_time() {
    while (!open_.empty() && open_.begin()->second.until <= os::now()) {
        open_.extract(open_.begin()).mapped().done("");
    }
    if (!open_.empty()) {
        timer_.start(open_.begin()->second.until - os::now(), [this] { on_time(); });
    }
}

}  // namespace ddl::run
