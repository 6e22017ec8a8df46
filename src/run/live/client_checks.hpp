// Asks the agent of another node whether a connection from there to this node's store is the job's.
//
// Owned by LiveJob. Question and answer travel through the coordinator, which knows the nodes' addresses and keeps
// nothing. A client is admitted if no node has its address, or if the agent there does not answer in time.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "core/live/letter.hpp"
#include "core/node.hpp"
#include "net/store_port.hpp"
#include "net/timer.hpp"
#include "run/neighbours.hpp"

namespace ddl::run {

class ClientChecks {
public:
    using Send = std::function<void(core::Party, wire::LiveWord)>;

    ClientChecks(net::Loop& loop, const core::Node& node, Neighbours& neighbours, Send send);

    // `done` is called once, and not from within this call.
    void ask(const net::SocketEnd& client, const net::SocketEnd& server, net::ClientVerdict done);
    // kCheckClient or kClientChecked, from a member of the job.
    void on_word(core::Party from, wire::LiveWord word);

private:
    struct Question {
        net::ClientVerdict done;
        Instant until;
    };

    void route_question(core::Party from, wire::LiveWord question);
    void route_answer(wire::LiveWord answer);
    void answer(wire::LiveWord question, std::string objection);
    [[nodiscard]] std::string objection_to(const std::string& ends);
    void on_time();

    const core::Node& node_;
    Neighbours& neighbours_;
    Send send_;
    net::Timer timer_;
    std::map<std::uint64_t, Question> open_;  // oldest first
    std::uint64_t last_id_ = 0;
};

}  // namespace ddl::run
