// All nodes of a job but the coordinator's, in one process: `many_nodes PORT`, with the job's token in DDLAUNCH_TOKEN.
//
// Each is a real core::Node with a connection from a loopback address of its own, so it beats, votes and loses its
// lease as an agent does. Its workers are imagined, and it calls no other node. Each line of stdin is answered by a
// line of JSON, once all nodes have begun another round or ended:
//
//   join     start the nodes                 cascade  a worker fails, and one on every other node loses its peer
//   fail     a worker fails                  hang     a worker hangs, and all others wait for it
//   lose     a node dies and is replaced     wait     nothing happens here
//
// `missing` is answered at once, by a line of text: the state of the nodes that the last command still waits for.
#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <csignal>
#include <cstdlib>
#include <deque>
#include <functional>
#include <iostream>
#include <map>
#include <set>

#include "core/node.hpp"
#include "net/address.hpp"
#include "net/keys.hpp"
#include "net/socket.hpp"
#include "os/clock.hpp"
#include "os/process.hpp"
#include "wire/session_log.hpp"

namespace ddl {
namespace {

using namespace std::chrono_literals;

constexpr int kWorkers = 8;
constexpr int kPerTurn = 64;

void require(bool holds, const std::string& what) {
    if (!holds) {
        std::cerr << "many_nodes: cannot " << what << "\n";
        std::_Exit(1);
    }
}

std::string address_of(int network, int node) {
    return "127." + std::to_string(network) + "." + std::to_string(node / 256) + "." + std::to_string(node % 256);
}

core::NodeSettings settings_of(int node, const wire::JobConfig& terms) {
    core::NodeSettings settings;
    core::AgentSettings& agent = settings.agent;
    agent.terms = settings.coordinator.terms = terms;
    agent.node.name = "node" + std::to_string(node);
    agent.node.incarnation = std::to_string(os::now().time_since_epoch().count()) + agent.node.name;
    agent.node.workers = kWorkers;
    agent.node.addresses = {address_of(1, node), address_of(2, node)};
    agent.node.announced_address = "127.0.0.1";  // with those addresses it would be taken for a forwarded port
    agent.join_timeout = agent.terms.rejoin_timeout = agent.restart_grace = agent.shutdown_timeout = 60s;
    agent.teardown_timeout = 600s;  // imagined workers end only when this process gets to them
    settings.coordinator.self = {agent.node.name, agent.node.incarnation, address_of(1, node), 1};
    return settings;
}

core::WorkerEnded failure(int code, const std::string& error) {
    core::WorkerEnded ended;
    ended.status = code;
    ended.stderr_tail.assign(wire::kMaxStderrTailLines,
                             R"(  File "/opt/venv/lib/python3/site-packages/torch/nn/module.py", line 1736, in call)");
    ended.stderr_tail.front() = "Traceback (most recent call last):";
    ended.stderr_tail.back() = error;
    return ended;
}

struct Link {
    os::Fd socket;
    bool connected = false;
    std::optional<wire::Handshake> handshake;
    std::unique_ptr<wire::Cipher> cipher;
    wire::MessageReader reader;
    wire::SessionLog log;

    // A connection that is broken is noticed by reading.
    void send(const std::string& text) const {
        const std::string bytes = cipher ? cipher->encrypt(text) : text;
        static_cast<void>(::send(socket.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL));
    }
};

struct Member {
    int number = 0;
    std::optional<core::Node> node;  // none in the first, which only asks for the job's terms
    Link link;
    wire::JobKey job_key;
    std::optional<Instant> dial_at;
    Instant wake_at{};
    int base_rank = 0;
    Generation stopped;        // a stop may be sent twice
    bool has_started = false;  // since the last command
    std::string last_line;     // that its agent has logged, or has ended with

    [[nodiscard]] std::string state() const {
        const char* connection = link.handshake ? "in the handshake" : link.connected ? "connected" : "not connected";
        return connection + (", " + last_line);
    }
};

// Of one command.
struct Tally {
    Instant began = os::now();
    Duration last_stop{};
    int to_stop = 0;  // until all have heard of the fault no worker ends: that would take this process's time
    int started = 0;
    int ended = 0;
    int exit_code = 0;
    int links_lost = 0;
    std::size_t bytes = 0;
    std::size_t largest = 0;
    std::uint32_t round = 0;
};

class Cluster {
public:
    explicit Cluster(std::uint16_t port) : port_(port) {
        const char* const token = std::getenv("DDLAUNCH_TOKEN");
        require(token != nullptr && net::load_encryption(), "start without DDLAUNCH_TOKEN or OpenSSL");
        keys_->token = token;
        dial(members_.emplace_back());
    }

    void turn() {
        std::array<epoll_event, kPerTurn> events{};
        const bool busy = !later_.empty() && tally_.to_stop <= 0;
        const int count = ::epoll_wait(epoll_.get(), events.data(), kPerTurn, busy ? 0 : 1);
        for (int i = 0; i < count; ++i) {
            auto* member = static_cast<Member*>(events[static_cast<std::size_t>(i)].data.ptr);
            member == nullptr ? obey() : member->link.connected ? receive(*member) : on_connected(*member);
        }
        for (int i = 0; i < kPerTurn && !alarms_.empty() && alarms_.begin()->first <= os::now(); ++i) {
            Member& member = *alarms_.extract(alarms_.begin()).value().second;
            core::take_if_due(member.dial_at, os::now()) ? dial(member) : step(member, core::NodeTime{});
        }
        for (int i = 0; i < kPerTurn && !later_.empty() && tally_.to_stop <= 0; ++i, later_.pop_front()) {
            later_.front()();
        }
        if (asked_ && std::max(tally_.started, tally_.ended) >= terms_.max_nodes - 1) {
            answer();
        }
    }

private:
    void obey() {
        std::string command;
        if (!std::getline(std::cin, command)) {
            std::_Exit(0);
        }
        if (command == "missing") {
            list_missing();
            return;
        }
        tally_ = {};
        asked_ = true;
        for (Member& member : members_) {
            member.has_started = false;
        }
        Member& victim = members_.back();
        const int nodes = terms_.max_nodes - 1;
        if (command == "join") {
            for (int number = 1; number <= nodes; ++number) {
                later_.emplace_back([this, number] { start(members_.emplace_back(), number); });
            }
        } else if (command == "lose") {
            tally_.to_stop = nodes - 1;
            victim.node.reset();
            victim.link = {};
            later_.emplace_back([this, &victim] { start(victim, victim.number); });
        } else if (command == "fail" || command == "cascade") {
            tally_.to_stop = nodes;
            cascades_ = command == "cascade";
            tell(victim, failure(++failures_, "ValueError: the loss is NaN"));  // the same code again is a crash loop
        } else if (command == "hang") {
            tally_.to_stop = nodes;
            tell(victim, core::WorkersHung{{{0, "in section 'step' for 12 s"}},
                                           {{{victim.base_rank}, {{wire::parse_frame("load (data.py:5)")}}}}});
        } else {
            require(command == "wait", command);
        }
    }

    void answer() {
        asked_ = cascades_ = false;
        std::cout << R"({"seconds":)" << seconds(os::now() - tally_.began) << R"(,"stopped":)"
                  << seconds(tally_.last_stop) << R"(,"round":)" << tally_.round << R"(,"exit_code":)"
                  << tally_.exit_code << R"(,"links_lost":)" << tally_.links_lost << R"(,"bytes":)" << tally_.bytes
                  << R"(,"largest":)" << tally_.largest << "}" << std::endl;
    }

    void list_missing() const {
        std::map<std::string, std::vector<int>> by_state;
        for (const Member& member : members_) {
            if (member.node && !member.has_started) {
                by_state[member.state()].push_back(member.number);
            }
        }
        for (const auto& [state, numbers] : by_state) {
            std::cout << "[" << numbers.size() << " like node" << numbers.front() << ": " << state << "] ";
        }
        std::cout << std::endl;
    }

    // ---- connections ----

    void watch(int operation, int fd, std::uint32_t events, Member* member) {
        epoll_event event{events, {member}};
        require(::epoll_ctl(epoll_.get(), operation, fd, &event) == 0, "watch a socket or stdin");
    }

    void dial(Member& member) {
        member.link.socket.reset(::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0));
        const int fd = member.link.socket.get();
        const int on = 1;
        ::setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on);
        net::tune_socket(fd);
        const sockaddr_storage from = *net::socket_address(address_of(1, member.number), 0);
        const sockaddr_storage to = *net::socket_address("127.0.0.1", port_);
        require(::bind(fd, reinterpret_cast<const sockaddr*>(&from), net::size_of(from)) == 0,
                "open a socket (ulimit -n)");
        static_cast<void>(::connect(fd, reinterpret_cast<const sockaddr*>(&to), net::size_of(to)));
        watch(EPOLL_CTL_ADD, fd, EPOLLOUT, &member);
        arm(member);
    }

    void dial_again(Member& member) {
        member.link = {};
        member.dial_at = os::now() + 250ms;
        arm(member);
    }

    void on_connected(Member& member) {
        Link& link = member.link;
        if (!link.socket) {
            return;
        }
        link.connected = true;
        watch(EPOLL_CTL_MOD, link.socket.get(), EPOLLIN, &member);
        link.send(link.handshake.emplace(keys_, wire::Peer::kUnknown).greeting());
    }

    void on_open(Member& member) {
        if (member.job_key.joining != wire::Joining::kGathering) {
            member.link.send(wire::encode(member.job_key));
        }
        member.node ? step(member, core::LinkUp{address_of(1, member.number), "127.0.0.1", port_})
                    : member.link.send(wire::encode(wire::Seek{}));
    }

    void receive(Member& member) {
        Link& link = member.link;
        const ssize_t count = ::recv(link.socket.get(), buffer_.data(), buffer_.size(), 0);
        if (count <= 0) {
            ++tally_.links_lost;
            dial_again(member);
            step(member, core::LinkDown{"closed"});
            return;
        }
        std::string_view bytes(buffer_.data(), static_cast<std::size_t>(count));
        tally_.bytes += bytes.size();
        if (link.handshake) {
            const wire::HandshakeStep next = link.handshake->receive(bytes);
            link.send(next.reply);
            if (next.end) {
                require(next.end == wire::HandshakeEnd::kProven, "prove the token");
                link.cipher = link.handshake->take_cipher();
                link.handshake.reset();
                on_open(member);
            }
            return;
        }
        std::string text;
        std::string reply;
        require(link.cipher->decrypt(bytes, text, reply), "decrypt");
        link.reader.feed(text);
        while (true) {
            auto message = link.reader.next();
            require(message.has_value(), "read a message");
            if (!message->has_value()) {
                return;
            }
            on_message(member, std::move(**message));
        }
    }

    void on_message(Member& member, wire::Message message) {
        if (!member.node) {
            terms_ = std::get<wire::Redirect>(message).terms;
            member.link = {};
            watch(EPOLL_CTL_ADD, STDIN_FILENO, EPOLLIN, nullptr);
            return;
        }
        if (std::holds_alternative<wire::Resume>(message)) {  // no connection fails here
            return;
        }
        if (member.link.log.on_received()) {
            member.link.send(wire::encode(wire::Resume{"", member.link.log.received()}));
        }
        if (auto* key = std::get_if<wire::JobKey>(&message)) {
            member.job_key = std::move(*key);
            return;
        }
        // Encoding costs time. The first two are voters, and one of them has rank 0 if the coordinator has not.
        if (member.number <= 2 || &member == &members_.back()) {
            tally_.largest = std::max(tally_.largest, wire::encode(message).size());
        }
        if (std::holds_alternative<wire::ControlChunk>(message)) {  // job notes, which core::Node never sees
            return;
        }
        const auto* stop = std::get_if<wire::Stop>(&message);
        if (stop != nullptr && std::exchange(member.stopped, stop->generation) != stop->generation &&
            --tally_.to_stop == 0) {
            tally_.last_stop = os::now() - tally_.began;
        }
        step(member, core::LinkSaid{std::move(message)});
    }

    // ---- agents ----

    void start(Member& member, int number) {
        member.number = number;
        member.job_key = {};
        member.node.emplace(settings_of(number, terms_), os::now());
        dial(member);
    }

    void arm(Member& member) {
        alarms_.erase({member.wake_at, &member});
        if (const auto next =
                core::earliest({member.dial_at, member.node ? member.node->next_deadline() : std::nullopt})) {
            alarms_.emplace(member.wake_at = *next, &member);
        }
    }

    void tell(Member& member, core::AgentEvent event) {
        step(member, std::move(event));
    }

    void step(Member& member, const core::NodeEvent& event) {
        if (member.node) {
            for (const core::NodeEffect& effect : member.node->step(event, os::now())) {
                perform(member, effect);
            }
            arm(member);
        }
    }

    void perform(Member& member, const core::NodeEffect& effect) {
        const auto reply = [this, &member](auto event) {
            later_.emplace_back([this, &member, event] { tell(member, event); });
        };
        if (const auto* said = std::get_if<core::ToLink>(&effect)) {
            member.link.send(wire::encode(said->message));
        } else if (std::holds_alternative<core::Dial>(effect)) {
            dial_again(member);
        } else if (std::holds_alternative<core::PrepareStore>(effect)) {
            reply(core::StorePrepared{1});
        } else if (std::holds_alternative<core::SweepFamilies>(effect)) {
            reply(core::Swept{0, true, ""});
        } else if (std::holds_alternative<core::TakeTraces>(effect)) {
            wire::Trace waiting{{}, {{wire::parse_frame("all_reduce (torch/distributed/distributed_c10d.py:2810)")}}};
            for (int worker = 0; worker < kWorkers; ++worker) {
                waiting.ranks.push_back(member.base_rank + worker);
            }
            reply(core::WorkersHung{{}, {waiting}});
        } else if (const auto* round = std::get_if<core::StartWorkers>(&effect)) {
            ++tally_.started;
            member.has_started = true;
            tally_.round = round->assignment.generation.counter;
            member.base_rank = round->assignment.base_rank;
            for (int worker = 0; worker < kWorkers; ++worker) {
                tell(member, core::WorkerStarted{worker, 1000 + worker});
            }
        } else if (const auto* signal = std::get_if<core::SignalWorkers>(&effect)) {
            later_.emplace_back([this, &member, workers = signal->local_ranks] { end_workers(member, workers); });
        } else if (const auto* line = std::get_if<core::Say>(&effect)) {
            member.last_line = line->message.line();
        } else if (const auto* report = std::get_if<core::Report>(&effect)) {
            member.last_line = "ended: " + report->over.why;
        } else if (const auto* finish = std::get_if<core::Finish>(&effect)) {
            ++tally_.ended;
            tally_.exit_code = finish->exit_code;
            member.link = {};
        }
    }

    void end_workers(Member& member, const std::vector<int>& workers) {
        for (const int worker : workers) {
            tell(member, worker == 0 && cascades_
                             ? failure(1, "RuntimeError: Connection closed by peer [10.0.0.7]:4711")
                             : core::WorkerEnded{worker, true, SIGTERM, true, false, "", {}, ""});
        }
    }

    std::uint16_t port_;
    std::shared_ptr<net::Keys> keys_ = std::make_shared<net::Keys>();
    os::Fd epoll_{::epoll_create1(0)};
    std::array<char, 65'536> buffer_{};
    wire::JobConfig terms_;
    std::deque<Member> members_;
    std::set<std::pair<Instant, Member*>> alarms_;
    std::deque<std::function<void()>> later_;  // a few in each turn, so that beats go out in time
    Tally tally_;
    int failures_ = 10;
    bool asked_ = false;
    bool cascades_ = false;
};

}  // namespace
}  // namespace ddl

int main(int argc, char** argv) {
    ddl::require(argc == 2, "start without the coordinator's port");
    static_cast<void>(ddl::os::raise_descriptor_limit());
    ddl::Cluster cluster(static_cast<std::uint16_t>(std::stoi(argv[1])));
    while (true) {
        cluster.turn();
    }
}
