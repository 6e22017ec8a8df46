// A TCP port that can be held without listening, opened, and closed to new connections again.
//
// Owned by StorePort and AgentHub. A port that is held but not open refuses connections as an unused one does, which
// is what clients retry on. Accepted descriptors are non-blocking, close-on-exec and tuned. Never reads from them.
#pragma once

#include <chrono>
#include <climits>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/result.hpp"
#include "net/loop.hpp"
#include "net/socket.hpp"
#include "net/timer.hpp"
#include "os/fd.hpp"

namespace ddl::net {

struct ListenerCallbacks {
    std::function<void(os::Fd fd, std::string address)> accepted;  // numeric address, normalised
    std::function<void(std::string)> warn;                         // optional: out of descriptors
    int descriptor_ceiling = INT_MAX;                              // connections wait while no lower descriptor is free
};

// The warning for a connection that cannot be accepted because of this errno.
[[nodiscard]] std::string accept_failure(std::uint16_t port, int error);

class Listener {
public:
    // Takes the port (0: a free one). Error names the address, the port and, where it can be found, who has it; a port
    // that several nodes agreed on can't be left to chance instead.
    [[nodiscard]] static Result<std::unique_ptr<Listener>> bind(Loop& loop, Reach reach, std::uint16_t port,
                                                                bool port_is_agreed = false);

    Listener(Loop& loop, Reach reach, std::uint16_t port, os::Fd fd);  // for bind() only

    [[nodiscard]] std::uint16_t port() const {
        return port_;
    }
    [[nodiscard]] Result<void> open(ListenerCallbacks callbacks,
                                    std::chrono::seconds silence_limit = kUsualSilenceLimit);
    void accept_waiting();  // now, without waiting for the loop's next turn; at most so many
    void close();           // waiting connections are reset; the port stays taken
    // For `accepted`: once no connection waits, those of the next 0.1 s are taken together. Waking for each would
    // interrupt a worker as often.
    void expect_flood() {
        expects_flood_ = true;
    }

private:
    void watch();
    void watch_after(Duration wait);
    void pause(int error);
    [[nodiscard]] os::Fd accept_below_ceiling(SocketEnd& peer);

    Loop& loop_;
    Reach reach_;
    std::uint16_t port_;
    os::Fd fd_;
    std::shared_ptr<const ListenerCallbacks> callbacks_;
    std::unique_ptr<Watch> watch_;
    Timer pause_;
    bool expects_flood_ = false;
    bool warned_ = false;
    bool has_neared_ceiling_ = false;
};

}  // namespace ddl::net
