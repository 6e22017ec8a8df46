#include "run/mpi/node_exchange.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "net/agent_sessions.hpp"
#include "net/socket.hpp"
#include "net/tls.hpp"

namespace ddl::run {
namespace {

constexpr auto kConnectLimit = std::chrono::seconds(5);
constexpr auto kFirstDialPause = std::chrono::milliseconds(5);
constexpr std::size_t kMaxDoublings = 7;
constexpr const char* kStoreLost = "the server closed the connection";  // as core::last_words() knows it

}  // namespace

NodeExchange::NodeExchange(net::Loop& loop, const wire::Assignment& round, Done done, std::string tls_key)
    : loop_(loop),
      host_(round.serves_store ? "127.0.0.1" : round.master_addr),
      port_(round.master_port),
      prefix_("/ddlaunch/mpi/" + std::to_string(round.generation.number()) + "/"),
      nodes_(round.group_world_size),
      done_(std::move(done)),
      tls_key_(std::move(tls_key)),
      self_(std::make_shared<NodeExchange*>(this)),
      pause_(loop) {
}

void NodeExchange::exchange(std::string bytes) {
    mine_ = std::move(bytes);
    if (mine_.size() > wire::kMaxValueBytes) {
        give_up("this node has more than " + std::to_string(wire::kMaxValueBytes) + " bytes to send");
    } else if (lost_) {
        give_up(kStoreLost);
    } else if (stream_) {
        ask();
    } else {
        dial();
    }
}

void NodeExchange::dial() {
    stream_.reset();
    net::resolve(loop_, host_, [weak = std::weak_ptr(self_)](const Result<std::vector<std::string>>& addresses) {
        if (const std::shared_ptr<NodeExchange*> alive = weak.lock()) {
            NodeExchange& self = **alive;
            if (addresses && !addresses->empty()) {
                self.connect((*addresses)[self.tries_ % addresses->size()]);
            } else {
                self.dial_later();
            }
        }
    });
}

void NodeExchange::connect(const std::string& address) {
    connector_ = std::make_unique<net::Connector>(loop_, address, port_, kConnectLimit, [this](net::Connected fd) {
        if (!fd) {
            dial_later();
            return;
        }
        net::tune_socket(fd->get(), net::kWorkersSilenceLimit);
        stream_ = std::make_unique<ByteStream>(
            loop_, std::move(*fd), [this](std::string_view bytes) { cipher_ ? decrypt(bytes) : on_bytes(bytes); },
            [this] { on_closed(); });
        parser_ = {};
        cipher_ = tls_key_.empty() ? nullptr : net::open_tls(wire::Cipher::End::kClient, tls_key_, net::kStoreIdentity);
        std::string handshake;
        wire::append_handshake(handshake);
        send(handshake);
        ask();
    });
}

void NodeExchange::dial_later() {
    pause_.start(kFirstDialPause * (1U << std::min(tries_++, kMaxDoublings)), [this] { dial(); });
}

void NodeExchange::ask() {
    const std::string key = prefix_ + std::to_string(completed_);
    std::string requests;
    wire::append_request(requests, wire::op::Append{key, mine_});
    wire::append_request(requests, wire::op::Barrier{key + "/barrier", nodes_});
    replies_due_ = 2;
    parser_.expect(wire::ReplyParser::Shape::kByte);
    send(requests);
}

void NodeExchange::send(std::string_view requests) {
    cipher_ ? stream_->send(cipher_->encrypt(requests)) : stream_->send(requests);
}

// After a failure the store closes the connection.
void NodeExchange::decrypt(std::string_view bytes) {
    std::string text;
    std::string reply;
    static_cast<void>(cipher_->decrypt(bytes, text, reply));
    stream_->send(reply);
    on_bytes(text);
}

void NodeExchange::on_bytes(std::string_view bytes) {
    if (replies_due_ > 0) {
        parser_.feed(bytes);
    }
    while (replies_due_ > 0) {
        const Result<std::optional<wire::Reply>> reply = parser_.next();
        if (!reply) {
            give_up(reply.error().message);
        } else if (!*reply) {
            return;
        } else if (--replies_due_ > 0) {
            std::string request;  // not sooner: the store answers further requests while a barrier waits
            wire::append_request(request, wire::op::Get{prefix_ + std::to_string(completed_)});
            parser_.expect(wire::ReplyParser::Shape::kBlob);
            send(request);
        } else {
            ++completed_;
            done_(std::get<wire::reply::Blob>(**reply).value.copy());
        }
    }
}

// On a fixed port the store of the round before may have answered, and has now been emptied.
void NodeExchange::on_closed() {
    if (completed_ == 0) {
        dial_later();
    } else if (replies_due_ > 0) {
        give_up(kStoreLost);
    } else {
        lost_ = true;
    }
}

void NodeExchange::give_up(const std::string& why) {
    lost_ = true;
    replies_due_ = 0;
    pause_.start(Duration::zero(), [this, why] { done_(fail(why)); });
}

}  // namespace ddl::run
