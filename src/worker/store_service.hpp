// A net::StoreServer in a thread of its own, behind one listening socket.
//
// Made by host_store() in rank 0 where no launcher serves a store; owned there until the process ends. The thread
// blocks all signals, calls nothing of the program, and sleeps unless a client wants something.
// Destruction drains: it waits until the other processes' connections have ended, but no longer than it was told. So
// does let_others_leave(), after which it goes on serving.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <thread>

#include "net/store_server.hpp"
#include "os/fd.hpp"
#include "worker/deadline.hpp"

namespace ddl::worker {

struct ServiceOptions {
    // Draining goes on until this many connections have come in all (one for each rank): a rank may be late.
    std::size_t expected = 1;
    std::chrono::milliseconds drain_limit = std::chrono::seconds(10);  // for all draining together
};

class StoreService {
public:
    // `listener` listens and is non-blocking. Throws std::system_error where there is no descriptor or thread left.
    // With a key in the environment (worker/tls_keys.hpp) it serves only TLS.
    StoreService(os::Fd listener, const ServiceOptions& options);
    ~StoreService();
    StoreService(const StoreService&) = delete;
    StoreService& operator=(const StoreService&) = delete;

    // From any thread but the service's own.
    void let_others_leave();

private:
    void ask(bool& wish);
    void run();
    void turn();
    void accept_all();
    void drain();
    [[nodiscard]] bool drained() const;
    [[nodiscard]] bool release();

    ServiceOptions options_;
    os::Fd listener_;
    os::Fd wake_;  // written: drain
    std::unique_ptr<net::StoreServer> server_;
    std::size_t accepted_ = 0;
    bool listening_ = true;  // false while there is no descriptor left
    std::optional<Deadline> drain_end_;
    std::set<net::SocketEnd> own_;  // ends of connections that this process itself holds

    std::mutex mutex_;  // for all below
    std::condition_variable left_;
    bool leaving_ = false;  // somebody waits for the others to leave
    bool ending_ = false;
    bool over_ = false;  // nothing is served any more

    std::thread thread_;  // last: it uses all of the above
};

}  // namespace ddl::worker
