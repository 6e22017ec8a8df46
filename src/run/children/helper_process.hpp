// Manages a forked helper process that does blocking work for the agent, and exchanges messages with it over a socket.
//
// The class that needs the work done owns this object. The helper is killed when this object is destroyed or the agent
// dies. The helper must answer requests in order, each with one non-empty packet. No function of this class blocks.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "net/timer.hpp"
#include "run/children/children.hpp"

namespace ddl::run {

class HelperProcess {
public:
    using Receive = std::function<void(std::string_view packet)>;
    static constexpr std::size_t kMaxPacketBytes = 128U << 10U;

    // `on_message` receives the packets that arrive while no request is open. When the helper exits, end() runs and
    // calls `on_end`.
    explicit HelperProcess(Children& children, Receive on_message = nullptr, std::function<void()> on_end = nullptr);

    // Forks the helper, with the same arguments as Children::fork(). It may be called again after the helper has ended.
    Result<void> start(const char* name, const std::function<void(const os::Fd&)>& body,
                       const std::vector<int>& kept = {});
    void stop();        // Kills the helper without running any callback.
    void end();         // Calls stop() and `on_end`, then gives each open request an empty answer.
    void kill() const;  // Sends SIGKILL to the helper. end() runs later, when the helper is gone.

    // Sends a message that expects no answer. The message is lost if the socket's buffer is full.
    void tell(std::string_view message) const;
    // Sends a request whose answer goes to `answered`. Returns false if sending failed; no answer follows then.
    bool ask(std::string_view request, Receive answered);
    // Calls `expired` if nothing is answered for `limit`. Each answer restarts the deadline, and the answer to the last
    // open request cancels it.
    void set_deadline(Duration limit, std::function<void()> expired);
    // Handles one pending packet now, without waiting for the event loop. Returns false if there was none.
    bool read();

    // Returns the socket to the helper, or -1 if no helper is running.
    [[nodiscard]] int fd() const {
        return helper_.socket.get();
    }
    [[nodiscard]] bool is_busy() const {
        return !requests_.empty();
    }

private:
    Children& children_;
    Receive on_message_;
    std::function<void()> on_end_;
    Helper helper_;
    std::unique_ptr<net::Watch> watch_;
    std::deque<Receive> requests_;
    net::Timer deadline_;
    Duration limit_{};
    std::function<void()> expired_;  // Null while no deadline is set.
};

}  // namespace ddl::run
