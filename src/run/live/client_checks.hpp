// Checks a remote client of this node's store, by asking the agent on the client's node whether the connection belongs
// to the job.
//
// LiveJob owns this object. Questions and answers travel through the coordinator, which knows the nodes' addresses and
// keeps no state for them. A client waits until the answer comes, and is refused if no node has its address. These
// messages can delay heartbeats, so the number of open questions is limited and further clients wait.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>

#include "core/live/envelope.hpp"
#include "core/node.hpp"
#include "net/store_port.hpp"
#include "net/timer.hpp"
#include "run/neighbours.hpp"

namespace ddl::run {

class ClientChecks {
public:
    using Send = std::function<void(core::Party, control::Message)>;

    ClientChecks(net::Loop& loop, const core::Node& node, Neighbours& neighbours, Send send);

    // Starts the check of one connection. `done` gets the verdict exactly once, and never from within this call.
    void ask(const net::SocketEnd& client, const net::SocketEnd& server, net::ClientVerdict done);
    // Answers a question from a node of the job, or forwards it to the node that has the client's address.
    void on_question(core::Party from, std::uint64_t id, control::CheckClient question);
    void on_answer(core::Party from, std::uint64_t id, const control::ClientChecked& answer);

private:
    struct Question {
        net::ClientVerdict done;
        control::CheckClient message;
    };

    void send_waiting();
    void send(std::uint64_t id, const Question& question);
    void repeat_after(Duration pause);

    const core::Node& node_;
    Neighbours& neighbours_;
    Send send_;
    net::Timer timer_;
    // The questions that were sent and await an answer, by id.
    std::map<std::uint64_t, Question> open_;
    std::deque<Question> waiting_;
    std::uint64_t last_id_ = 0;
};

}  // namespace ddl::run
