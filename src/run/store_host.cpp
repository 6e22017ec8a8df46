#include "run/store_host.hpp"

#include <poll.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/loopback.hpp"
#include "os/gateways.hpp"
#include "os/host.hpp"
#include "os/system_facts.hpp"
#include "os/unix_socket.hpp"
#include "plan/rendezvous/hosting.hpp"
#include "run/port_failure.hpp"
#include "wire/agent_message.hpp"
#include "wire/first_bytes.hpp"

namespace ddl::run {
namespace {

// So many former ports stay reserved, so that a worker that comes that many rounds late finds nobody.
constexpr std::size_t kReservationsKept = 16;

// Few programs use their job's second port, so it goes to any later job that asks for it by connecting to this name.
// Like a port, the name belongs to a network namespace.
std::string second_port_name(std::uint16_t port) {
    return os::abstract_name("ddlaunch-second-port-" + std::to_string(port));
}

struct PortRequests {
    os::Fd listener;
    std::unique_ptr<net::Watch> watch;
};

// The holder hangs up when the port is free.
void ask_for_port(std::uint16_t port) {
    constexpr int kPatienceMilliseconds = 2000;
    if (const os::Fd holder = port == 0 ? os::Fd() : os::connect_to_own_user(second_port_name(port))) {
        pollfd hung_up{holder.get(), POLLIN, 0};
        ::poll(&hung_up, 1, kPatienceMilliseconds);
    }
}

}  // namespace

std::size_t store_memory_limit() {
    constexpr std::uint64_t kShare = 4;  // the rest is for the workers, and for what is on its way
    return static_cast<std::size_t>(os::usable_memory() / kShare);
}

StoreHost::StoreHost(net::Loop& loop, const plan::LaunchPlan& plan, std::function<void(std::string)> warn,
                     StoreAccess access)
    : loop_(loop), plan_(plan), warn_(std::move(warn)), access_(std::move(access)) {
    if (plan.store_ports.fixed()) {
        ask_for_port(plan.store_ports.first);
    }
    if (plan.rendezvous.kind != plan::Rendezvous::kLocal) {
        ask_for_port(plan.rendezvous.endpoint.port);
    }
}

bool StoreHost::on_rendezvous_port() const {
    return plan::has_store_at_endpoint(plan_) &&
           (holds_endpoint_port_ || plan_.rendezvous.kind == plan::Rendezvous::kStatic);
}

plan::PortRange StoreHost::own_ports() const {
    return plan::has_store_at_endpoint(plan_) || plan_.store_port_is_optional ? plan::PortRange{} : plan_.store_ports;
}

net::Reach StoreHost::reach() const {
    return plan_.loopback_only ? net::Reach::kThisMachine : net::Reach::kEverywhere;
}

net::StoreOptions StoreHost::options(std::uint16_t port) {
    net::StoreOptions options;
    options.reach = reach();
    options.port = port;
    options.compat = plan_.store_compat;
    options.memory_limit = store_memory_limit;
    options.warn = warn_;
    options.tls_key = plan_.store_key;
    options.requires_tls = plan_.store_tls;
    if (plan_.loopback_only) {  // most such jobs never need the list of interfaces
        options.is_own = [this](const std::string& address) {
            return is_own(address);
        };
    }
    const bool is_for_anybody = std::ranges::find(plan_.store_allow, "any") != plan_.store_allow.end();
    if (access_.objection_here && !is_for_anybody) {
        options.check_client = [this](const net::SocketEnd& client, const net::SocketEnd& server, auto done) {
            check_client(client, server, std::move(done));
        };
    }
    return options;
}

bool StoreHost::is_own(const std::string& address) {
    if (!own_addresses_) {
        own_addresses_ = os::interface_addresses();
    }
    return std::ranges::find(*own_addresses_, address) != own_addresses_->end();
}

void StoreHost::check_client(const net::SocketEnd& client, const net::SocketEnd& server, net::ClientVerdict done) {
    if (access_.on_connection) {
        access_.on_connection(client.address);
    }
    if (is_loopback(client.address) || client.address == server.address || is_own(client.address)) {
        done(access_.objection_here(client, server));
    } else if (is_admitted_by_address(client.address)) {
        done("");
    } else {
        access_.ask_node(client, server, std::move(done));
    }
}

// Whether the address is admitted although no node has it, so that no agent can be asked about its clients.
bool StoreHost::is_admitted_by_address(const std::string& address) {
    if (!further_addresses_) {
        further_addresses_ = net::AddressSet::parse(further_networks(round_clients_)).value_or(net::AddressSet());
    }
    return further_addresses_->contains(address) && std::ranges::count(round_clients_, address) == 0;
}

Result<std::uint16_t> StoreHost::prepare(bool holds_endpoint_port) {
    holds_endpoint_port_ = holds_endpoint_port;
    if (on_rendezvous_port()) {
        return plan_.rendezvous.endpoint.port;
    }
    if (plan_.store_port_is_optional && take_optional_port()) {
        return plan_.store_ports.first;
    }
    const plan::PortRange range = own_ports();
    if (plan_.worker_store == plan::WorkerStore::kWorker && range.fixed()) {
        return range.first;
    }
    if (plan_.worker_store == plan::WorkerStore::kAgent && range.first != 0) {
        if (auto bound = bind_within(range); !bound) {
            return unexpected(bound.error());
        }
        return server_->port();
    }
    if (auto bound = bind_fresh(); !bound) {
        return unexpected(bound.error());
    }
    if (plan_.store_port_is_optional && !std::exchange(has_named_other_port_, true)) {
        warn_("port " + std::to_string(plan_.store_ports.first) + " is not available, so MASTER_PORT is " +
              std::to_string(reservations_.back().port()) + "; to insist on a port, use --store-port");
    }
    return reservations_.back().port();
}

// Two jobs can bind one port, but only one can listen on it or reserve it.
bool StoreHost::take_optional_port() {
    const std::uint16_t port = plan_.store_ports.first;
    if (plan_.worker_store == plan::WorkerStore::kWorker) {
        reservations_.clear();
        Result<os::PortReservation> reservation = os::PortReservation::take(port, port);
        if (reservation) {
            reservations_.push_back(std::move(*reservation));
        }
        return reservation.has_value();
    }
    server_.reset();
    auto server = net::StorePort::bind(loop_, options(port));
    if (server && (*server)->serve(allowed({}), plan_.workers)) {
        server_ = std::move(*server);
    }
    return server_ != nullptr;
}

// A program may connect to the port of its command line instead of MASTER_PORT: torchrun has a store there too.
void StoreHost::open_second_port() {
    if (plan_.second_store_port == 0 || second_port_) {
        return;
    }
    Result<os::Fd> named = os::listen_at(second_port_name(plan_.second_store_port));
    if (!named) {
        return;
    }
    // They end with the callbacks of the listener, which is not opened again.
    const auto requests = std::make_shared<PortRequests>();
    requests->listener = std::move(*named);
    requests->watch = loop_.watch_readable(requests->listener.get(), [this, weak = std::weak_ptr(requests)] {
        const std::shared_ptr<PortRequests> until_the_port_is_free = weak.lock();
        second_port_->close();
    });
    const auto accepted = [this, requests](os::Fd fd, const std::string& /*address*/) {
        if (server_) {
            server_->adopt(fd.release(), {});
        }
    };
    auto listener = net::Listener::bind(loop_, reach(), plan_.second_store_port);
    if (listener && (*listener)->open({accepted, warn_})) {
        second_port_ = std::move(*listener);
    }
}

// A port of the grid, or of the user's range where workers host there.
Result<void> StoreHost::bind_fresh() {
    Result<os::PortReservation> reservation = os::PortReservation::take(own_ports().first, own_ports().last);
    if (!reservation) {
        return unexpected(reservation.error());
    }
    reservations_.push_back(std::move(*reservation));
    if (reservations_.size() > kReservationsKept) {
        reservations_.pop_front();
    }
    if (plan_.worker_store == plan::WorkerStore::kWorker) {
        return {};
    }
    auto server = net::StorePort::bind(loop_, options(reservations_.back().port()));
    if (!server) {
        return unexpected(server.error());
    }
    server_ = std::move(*server);
    return {};
}

Result<void> StoreHost::bind_within(plan::PortRange range) {
    if (range.fixed() && server_) {
        return {};
    }
    const int last_port = last_of_range_ != 0 ? last_of_range_ : range.first - 1;
    const int size = range.last - range.first + 1;
    Error last_error;
    for (int i = 0; i < size; ++i) {  // on from the last round's port, so that it is reused as late as possible
        const int port = range.first + (last_port - range.first + 1 + i) % size;
        auto server = net::StorePort::bind(loop_, options(static_cast<std::uint16_t>(port)));
        if (server) {
            server_ = std::move(*server);
            last_of_range_ = port;
            return {};
        }
        last_error = server.error();
    }
    return fail(explain_port_failure(plan_, range.first, last_error.message));
}

// Returns the networks that may use the store besides the nodes' addresses, which include those at which the
// coordinator sees the nodes. Behind NAT, two more addresses can be the job's. A container sees the connections that
// its own host forwards to it as coming from its gateway, and these include its own workers' connections to a published
// port. The workers of the endpoint's node come from the endpoint's address, which their agent may not know as its own.
std::vector<std::string> StoreHost::further_networks(const std::vector<std::string>& clients) const {
    std::vector<std::string> networks = plan_.store_allow;
    std::erase(networks, "any");
    if (std::ranges::count(clients, wire::kSeenTranslated) > 0 && os::own_network_namespace_in_container()) {
        std::ranges::copy(os::default_gateways(), std::back_inserter(networks));
        if (const auto endpoint = net::socket_address(plan_.rendezvous.endpoint.host, 0)) {
            networks.push_back(net::numeric_address(*endpoint));
        }
    }
    return networks;
}

net::AllowList StoreHost::allowed(const std::vector<std::string>& clients) const {
    net::AllowList list;
    list.networks = {"127.0.0.0/8", "::1"};
    if (plan_.loopback_only) {
        return list;
    }
    list.any = std::ranges::count(plan_.store_allow, "any") > 0;
    for (const auto& more : {clients, os::interface_addresses(), further_networks(clients)}) {
        list.networks.insert(list.networks.end(), more.begin(), more.end());
    }
    std::erase(list.networks, wire::kSeenTranslated);
    return list;
}

void StoreHost::begin_round(const std::vector<std::string>& clients) {
    own_addresses_.reset();
    job_addresses_.reset();
    further_addresses_.reset();
    round_clients_ = clients;
    if (rendezvous_ && !on_rendezvous_port()) {
        static_cast<void>(rendezvous_->allow(allowed(clients)));
    }
}

Result<void> StoreHost::serve(const std::vector<std::string>& clients, int ranks_per_node) {
    begin_round(clients);
    if (plan_.worker_store == plan::WorkerStore::kWorker) {
        return {};
    }
    const Result<net::StorePort*> server = on_rendezvous_port() ? rendezvous_store() : server_.get();
    if (!server) {
        return unexpected(server.error());
    }
    // An optional port listens since prepare(). If it paused, a job that starts at the same time could take it.
    const bool listens = plan_.store_port_is_optional && (*server)->port() == plan_.store_ports.first;
    Result<void> served =
        listens ? (*server)->allow(allowed(clients)) : (*server)->serve(allowed(clients), ranks_per_node);
    open_second_port();
    if (chosen_port_ != 0) {
        serve_also_at(chosen_port_);
    }
    if (!served && !listens && !on_rendezvous_port()) {
        return fail(explain_port_failure(plan_, (*server)->port(), served.error().message));
    }
    return served;
}

bool StoreHost::serve_also_at(std::uint16_t port) {
    if (std::exchange(chosen_port_, port) == port && chosen_listener_) {
        return true;
    }
    const auto accepted = [this](os::Fd fd, const std::string& /*address*/) {
        if (net::StorePort* const server = on_rendezvous_port() ? rendezvous_.get() : server_.get()) {
            server->adopt(fd.release(), {});
        }
    };
    auto listener = net::Listener::bind(loop_, reach(), port);
    chosen_listener_ = listener && (*listener)->open({accepted, warn_}) ? std::move(*listener) : nullptr;
    return chosen_listener_ != nullptr;
}

void StoreHost::withdraw(const std::vector<std::string>& clients) {
    begin_round(clients);
    if (!own_ports().fixed()) {
        server_.reset();
    }
}

void StoreHost::close() {
    chosen_listener_.reset();
    if (on_rendezvous_port() && rendezvous_) {
        rendezvous_->reset();
    }
    if (server_ && own_ports().fixed()) {
        server_->reset();
    } else {
        server_.reset();
    }
}

void StoreHost::on_key_changed() {
    for (net::StorePort* const server : {server_.get(), rendezvous_.get()}) {
        if (server != nullptr) {
            server->set_tls_key(plan_.store_key);
        }
    }
}

void StoreHost::release() {
    second_port_.reset();
    chosen_listener_.reset();
    server_.reset();
    rendezvous_.reset();
    reservations_.clear();
}

Result<net::StorePort*> StoreHost::rendezvous_store() {
    if (!rendezvous_) {
        auto server = net::StorePort::shared(loop_, options(plan_.rendezvous.endpoint.port));
        if (!server) {
            return unexpected(server.error());
        }
        rendezvous_ = std::move(*server);
    }
    return rendezvous_.get();
}

std::vector<std::string> StoreHost::visitors() const {
    const net::StorePort* server = on_rendezvous_port() ? rendezvous_.get() : server_.get();
    return server == nullptr ? std::vector<std::string>() : server->visitors();
}

bool StoreHost::is_outside_job(const std::string& address) {
    if (!job_addresses_) {
        const bool is_known = !round_clients_.empty() &&
                              std::ranges::count(round_clients_, wire::kSeenTranslated) == 0 &&
                              std::ranges::count(plan_.store_allow, "any") == 0;
        const std::vector<std::string> everybody = {"0.0.0.0/0", "::/0"};
        auto parsed = net::AddressSet::parse(is_known ? allowed(round_clients_).networks : everybody);
        if (!parsed) {
            return false;
        }
        job_addresses_ = std::move(*parsed);
    }
    return !job_addresses_->contains(address);
}

void StoreHost::adopt(int fd, const std::string& first_bytes) {
    os::Fd owned(fd);
    const wire::FirstBytes kind = wire::classify_first_bytes(first_bytes);
    if (!on_rendezvous_port() && kind == wire::FirstBytes::kHttpStore) {
        return;  // a browser or a health check
    }
    if (!on_rendezvous_port() && kind == wire::FirstBytes::kTls && !plan_.store_tls) {
        static_cast<void>(os::send_whole(fd, wire::kNoTlsHere));
        return;
    }
    const bool first = !rendezvous_;
    if (first && !on_rendezvous_port()) {
        warn_(
            "a TCPStore client (torchrun?) connected to the rendezvous port, but is not part of this job; "
            "use ddlaunch on every node; a worker must connect to MASTER_ADDR:MASTER_PORT");
    }
    const Result<net::StorePort*> server = rendezvous_store();
    if (!server) {
        warn_(server.error().message);
        return;
    }
    if (first && !on_rendezvous_port()) {
        constexpr int kRanksOfAStranger = 64;
        if (auto served = (*server)->serve(allowed(round_clients_), kRanksOfAStranger); !served) {
            warn_(served.error().message);
        }
    }
    (*server)->adopt(owned.release(), first_bytes);
}

}  // namespace ddl::run
