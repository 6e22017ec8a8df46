// A forked process that does what may block, and the messages, requests and deadline of its socket.
//
// Owned by the class whose work it does. The process dies with this object, and with the agent. It answers requests in
// their order, with one packet each; no packet may be empty. Nothing here blocks.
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

    // `on_message` gets the packets that answer no request. When the process exits, end() runs and calls `on_end`.
    explicit HelperProcess(Children& children, Receive on_message = nullptr, std::function<void()> on_end = nullptr);

    // The arguments are those of Children::fork(). It may be called again once the process has ended.
    Result<void> start(const char* name, const std::function<void(const os::Fd&)>& body,
                       const std::vector<int>& kept = {});
    void stop();        // kills the process, and runs no callback
    void end();         // calls stop() and `on_end`, then gives each open request an empty answer
    void kill() const;  // end() follows once the process is gone

    void tell(std::string_view message) const;             // expects no answer, and is lost if the socket is full
    bool ask(std::string_view request, Receive answered);  // false: it could not be sent, so no answer follows
    // Calls `expired` if nothing is answered for `limit`. Each answer restarts the deadline, and the answer to the last
    // open request cancels it.
    void set_deadline(Duration limit, std::function<void()> expired);
    bool read();  // handles one packet without waiting for the loop; false: none is left

    [[nodiscard]] int fd() const {  // -1: no process runs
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
    std::function<void()> expired_;  // null: there is no deadline
};

}  // namespace ddl::run
