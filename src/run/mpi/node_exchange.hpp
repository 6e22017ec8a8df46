// An all-gather of bytes between the agents of a round, through the round's worker store.
//
// Owned by run::MpiRound. An exchange takes two round trips: each node appends its bytes to one key, waits at a
// barrier, and reads the key. So it opens no port, and a node receives each byte once. All nodes must make the same
// number of exchanges, one at a time. The first is repeated until the store answers. Never blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "net/connector.hpp"
#include "net/timer.hpp"
#include "run/mpi/byte_stream.hpp"
#include "wire/agent_message.hpp"
#include "wire/cipher.hpp"
#include "wire/tcpstore.hpp"

namespace ddl::run {

class NodeExchange {
public:
    // Gets the bytes of all nodes, in any order. Runs from the loop; it may call exchange(), but not destroy this.
    using Done = std::function<void(const Result<std::string>&)>;

    // `tls_key`: the store's; empty: it has none.
    NodeExchange(net::Loop& loop, const wire::Assignment& round, Done done, std::string tls_key = "");

    void exchange(std::string bytes);

private:
    void dial();
    void connect(const std::string& address);
    void dial_later();
    void ask();
    void send(std::string_view requests);
    void decrypt(std::string_view bytes);
    void on_bytes(std::string_view bytes);
    void on_closed();
    void give_up(const std::string& why);

    net::Loop& loop_;
    std::string host_;
    std::uint16_t port_;
    std::string prefix_;
    int nodes_;
    Done done_;
    std::string tls_key_;
    std::unique_ptr<wire::Cipher> cipher_;
    std::shared_ptr<NodeExchange*> self_;  // a lookup of the host may outlive this object
    std::size_t tries_ = 0;
    net::Timer pause_;
    std::unique_ptr<net::Connector> connector_;
    std::unique_ptr<ByteStream> stream_;
    wire::ReplyParser parser_;
    std::string mine_;
    int completed_ = 0;
    int replies_due_ = 0;
    bool lost_ = false;
};

}  // namespace ddl::run
