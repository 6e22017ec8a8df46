// A TCPStore server in a thread of its own: core's store behind one listening socket.
//
// Made by host_store() in rank 0 where no launcher serves a store; owned there until the process ends. The thread
// blocks all signals, calls nothing of the program, and sleeps in epoll_wait() unless a client wants something.
// Destruction drains: it waits until the other processes' connections have ended, but no longer than it was told. So
// does let_others_leave(), after which it goes on serving.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <unordered_map>
#include <vector>

#include "core/store/store_session.hpp"
#include "os/fd.hpp"

namespace ddl::worker {

struct ServiceOptions {
    // Draining goes on until this many connections have come in all (one for each rank): a rank may be late.
    std::size_t expected = 1;
    std::chrono::milliseconds drain_limit = std::chrono::seconds(10);  // for all draining together
};

class StoreService {
public:
    // `listener` listens and is non-blocking. Throws std::system_error where there is no descriptor or thread left.
    StoreService(os::Fd listener, const ServiceOptions& options);
    ~StoreService();
    StoreService(const StoreService&) = delete;
    StoreService& operator=(const StoreService&) = delete;

    // From any thread but the service's own.
    void let_others_leave();

private:
    using Id = core::ConnectionId;

    struct Client {
        os::Fd fd;
        std::string peer;  // address and port
        std::deque<wire::SharedBytes> unsent{};
        std::size_t unsent_bytes = 0;
        std::size_t front_sent = 0;  // bytes of unsent.front() that are gone
        bool spoke = false;
        bool closing = false;
        std::uint32_t events = 0;
    };

    void ask(bool& wish);
    void run();
    void turn(int timeout_ms);
    void accept_all();
    void read(Id id);
    void perform(core::StoreReaction reaction);
    void push(Id id, std::vector<wire::SharedBytes> pieces, bool close);
    void settle(Id id);
    void end(Id id);
    [[nodiscard]] bool watch(int fd, std::uint64_t key, std::uint32_t events, bool add) const;
    void drain();
    [[nodiscard]] bool drained() const;
    [[nodiscard]] bool release();

    ServiceOptions options_;
    os::Fd listener_;
    os::Fd epoll_;
    os::Fd wake_;  // written: drain
    core::StoreSessions sessions_;
    std::unordered_map<Id, Client> clients_;
    std::uint64_t last_id_;
    std::size_t accepted_ = 0;
    bool listening_ = true;  // false while there is no descriptor left
    std::optional<std::chrono::steady_clock::time_point> drain_end_;
    std::set<std::string> own_;  // ends of connections that this process itself holds

    std::mutex mutex_;  // for all below
    std::condition_variable left_;
    bool leaving_ = false;  // somebody waits for the others to leave
    bool ending_ = false;
    bool over_ = false;  // nothing is served any more

    std::thread thread_;  // last: it uses all of the above
};

}  // namespace ddl::worker
