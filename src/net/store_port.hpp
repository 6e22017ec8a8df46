// The port of a store in the launcher: who may connect, and a StoreServer on the loop for those who do.
//
// Life: bind() takes the port without listening (so nobody can connect and the port is known), serve() opens it for
// the given clients, destruction closes the listener and every connection. One instance per generation; with a fixed
// port, one instance whose key space is replaced by reset(). Used by run::StoreHost and by `ddlaunch store`.
// Everything runs on the loop's thread, in short turns: the end of a large store goes on after reset() has returned.
// The last descriptors are left to the rest of the process; clients wait at the port until others have gone.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"
#include "net/loop.hpp"
#include "net/refusals.hpp"
#include "net/socket.hpp"

namespace ddl::net {

class Listener;

// Who may connect: numeric addresses and CIDRs; v4-mapped forms are normalised; loopback and own addresses are the
// caller's to add. `any` switches the check off.
struct AllowList {
    bool any = false;
    std::vector<std::string> networks;
};

// Why a client is refused, as in "because the job belongs to …"; empty: it is not.
using ClientVerdict = std::function<void(const std::string& objection)>;

struct StoreOptions {
    Reach reach = Reach::kLoopback;
    std::uint16_t port = 0;                               // 0: kernel's choice
    std::string compat = "auto";                          // auto | 1.13 | 2.1: opcode table of clients older than 2.2
    std::function<std::size_t()> memory_limit{};          // core::KvLimits::machine
    Duration handshake_limit = std::chrono::seconds(10);  // for clients that only `any` lets in, from their first byte
    std::function<void(std::string)> warn;  // one line per refused address (address, count, flag to set), …
    // Optional, for clients from the listed networks, which wait meanwhile. It may answer from within the call.
    std::function<void(const SocketEnd& client, const SocketEnd& server, ClientVerdict)> check_client{};
    std::string tls_key{};  // as in StoreServerOptions
    bool requires_tls = false;
    std::function<bool(const std::string& address)> is_own{};  // optional: admitted as if it were listed
};

class StorePort {
public:
    // Takes the port. Error names the address, the port and, where it can be found, the pid that has it.
    [[nodiscard]] static Result<std::unique_ptr<StorePort>> bind(Loop& loop, StoreOptions options);
    // One that is only handed connections by adopt(), from a port (options.port) that somebody else listens on.
    [[nodiscard]] static Result<std::unique_ptr<StorePort>> shared(Loop& loop, StoreOptions options);
    ~StorePort();

    [[nodiscard]] std::uint16_t port() const {
        return options_.port;
    }

    // Starts to accept. `ranks_per_address` scales the limit of silent connections.
    [[nodiscard]] Result<void> serve(const AllowList& list, int ranks_per_address);

    // Changes who may connect, and keeps keys and connections.
    [[nodiscard]] Result<void> allow(const AllowList& list);

    // Closes every connection and forgets every key; then refuses all until the next serve().
    void reset();

    // Takes over an accepted socket whose first bytes have been read (a port shared with agent sessions). Applies the
    // same allow-list; closes it when not serving.
    void adopt(int fd, std::string_view first_bytes);

    // Replaces StoreOptions::tls_key for the clients that connect from now on.
    void set_tls_key(const std::string& key);

    // The addresses, numeric, from which clients have been let in since serve().
    [[nodiscard]] std::vector<std::string> visitors() const;

private:
    struct Service;

    StorePort(Loop& loop, StoreOptions options);
    void admit(os::Fd fd, const std::string& address, std::string_view first_bytes);
    void admit_member(os::Fd fd, const std::string& address, std::string_view first_bytes);
    void admit_other(os::Fd fd, const std::string& address, std::string_view first_bytes);
    void say_refused(int socket, std::string_view first_bytes, std::string_view why);
    void warn(const std::optional<std::string>& line) const;
    [[nodiscard]] bool start_server();
    void watch_server();
    void tell_once(const std::string& line);

    Loop& loop_;
    StoreOptions options_;
    std::unique_ptr<Listener> listener_;  // null: the port is shared
    std::shared_ptr<Service> service_;    // null: not serving
    Refusals refusals_;
    std::set<std::string> told_;
};

}  // namespace ddl::net
