// Where this node would serve the workers' store: one fresh port and key space per round, or the one that was fixed.
//
// Owned by run::Driver, which calls it in this order for every round: prepare() (the port is known to the coordinator
// before the round opens), then serve() on the node of group rank 0 or withdraw() elsewhere, then close() when the
// round is over. Nothing of an ended round is served any more; with a fixed port the key space is emptied instead.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "net/address.hpp"
#include "net/listener.hpp"
#include "net/loop.hpp"
#include "net/store_port.hpp"
#include "os/ports.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

// How much a store on this machine may hold (net::StoreOptions).
[[nodiscard]] std::size_t store_memory_limit();

struct StoreAccess {
    // Whether a client is the job's: one on this machine, and one on another node. Unset: the address is enough.
    std::function<std::string(const net::SocketEnd& client, const net::SocketEnd& server)> objection_here{};
    std::function<void(const net::SocketEnd& client, const net::SocketEnd& server, net::ClientVerdict)> ask_node{};
    std::function<void(const std::string& address)> on_connection{};  // of each client that is checked
};

class StoreHost {
public:
    StoreHost(net::Loop& loop, const plan::LaunchPlan& plan, std::function<void(std::string)> warn,
              StoreAccess access = {});

    // The port at which this node would serve the next round. With --worker-store=worker it is only kept free.
    // With c10d, only an agent that holds the endpoint's port can serve there; any other takes a free one.
    [[nodiscard]] Result<std::uint16_t> prepare(bool holds_endpoint_port = true);
    // Opens it to the round's nodes (numeric addresses), this machine's own included.
    [[nodiscard]] Result<void> serve(const std::vector<std::string>& clients, int ranks_per_node);
    void withdraw(const std::vector<std::string>& clients = {});  // who may still use the rendezvous port's store
    void close();
    // The job is over: also gives the ports back.
    void release();

    // Also serves the store at a port that the workers have chosen, in this round and the later ones. Clients there
    // pass the same checks. Returns false if the port is taken.
    bool serve_also_at(std::uint16_t port);

    // The addresses that have used this round's store, as far as this agent serves it.
    [[nodiscard]] std::vector<std::string> visitors() const;

    // False also where that is not known: without a list of the round's nodes, or with some of them behind NAT.
    [[nodiscard]] bool is_outside_job(const std::string& address);

    // The plan has a new store_key.
    void on_key_changed();

    // A store client that came to the rendezvous port: of the static backend's workers, or of whoever uses it bare.
    void adopt(int fd, const std::string& first_bytes);

private:
    [[nodiscard]] bool on_rendezvous_port() const;
    [[nodiscard]] plan::PortRange own_ports() const;  // to listen on, where it is not the rendezvous port
    [[nodiscard]] net::Reach reach() const;
    [[nodiscard]] net::StoreOptions options(std::uint16_t port);
    void begin_round(const std::vector<std::string>& clients);
    [[nodiscard]] bool is_own(const std::string& address);
    void check_client(const net::SocketEnd& client, const net::SocketEnd& server, net::ClientVerdict done);
    [[nodiscard]] bool is_admitted_by_address(const std::string& address);
    [[nodiscard]] std::vector<std::string> further_networks(const std::vector<std::string>& clients) const;
    [[nodiscard]] net::AllowList allowed(const std::vector<std::string>& clients) const;
    [[nodiscard]] bool take_optional_port();
    void open_second_port();
    [[nodiscard]] Result<void> bind_fresh();
    [[nodiscard]] Result<void> bind_within(plan::PortRange range);
    [[nodiscard]] Result<net::StorePort*> rendezvous_store();

    net::Loop& loop_;
    const plan::LaunchPlan& plan_;
    std::function<void(std::string)> warn_;
    StoreAccess access_;
    std::optional<std::vector<std::string>> own_addresses_;  // from this round's first client on
    std::vector<std::string> round_clients_;                 // known to the coordinator and to group rank 0
    std::optional<net::AddressSet> job_addresses_;           // from this round's first is_outside_job() on
    std::optional<net::AddressSet> further_addresses_;       // from this round's first remote client on
    bool holds_endpoint_port_ = true;
    bool has_named_other_port_ = false;
    std::unique_ptr<net::Listener> second_port_;  // hands its clients to `server_`
    std::uint16_t chosen_port_ = 0;               // of serve_also_at()
    std::unique_ptr<net::Listener> chosen_listener_;
    std::unique_ptr<net::StorePort> server_;        // of the next or current round
    int last_of_range_ = 0;                         // port of the last round, with --store-port A-B
    std::unique_ptr<net::StorePort> rendezvous_;    // clients of the rendezvous port
    std::deque<os::PortReservation> reservations_;  // the newest is in use; older ones keep late workers out
};

}  // namespace ddl::run
