// Asks the agent of another node whether a connection from there to this node's store is the job's.
//
// Owned by LiveJob. Question and answer travel through the coordinator, which knows the nodes' addresses and keeps
// nothing. A client is admitted if no node has its address, or if the agent there does not answer in time.
// Heartbeats queue behind these messages, so only a limited number is under way; further clients wait for their turn.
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

    // `done` is called once, and not from within this call.
    void ask(const net::SocketEnd& client, const net::SocketEnd& server, net::ClientVerdict done);
    // From a member of the job.
    void on_question(core::Party from, std::uint64_t id, control::CheckClient question);
    void on_answer(core::Party from, std::uint64_t id, const control::ClientChecked& answer);

private:
    struct Question {
        net::ClientVerdict done;
        control::CheckClient message;
        Instant until{};
    };

    void send_waiting();
    void on_time();

    const core::Node& node_;
    Neighbours& neighbours_;
    Send send_;
    net::Timer timer_;
    bool is_timed_ = false;
    std::map<std::uint64_t, Question> open_;  // oldest first
    std::deque<Question> waiting_;
    std::uint64_t last_id_ = 0;
};

}  // namespace ddl::run
