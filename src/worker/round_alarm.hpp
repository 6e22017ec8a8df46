// A RoundAlarm is a file descriptor that becomes readable when a round breaks, and so ends every wait for that round's
// store.
//
// run_elastic creates one alarm for each round. Every connection that any thread opens to the round's store during the
// round polls the alarm together with its socket, even while it is still connecting.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "os/fd.hpp"
#include "worker/process_wide.hpp"

namespace ddl::worker {

class DDL_PROCESS_WIDE RoundAlarm {
public:
    RoundAlarm(std::string host, std::uint16_t port);  // throws std::system_error

    static void set_current(std::shared_ptr<const RoundAlarm> alarm);  // pass null when no round is running
    // Returns the current round's alarm if `host` and `port` are the address of that round's store, and otherwise null.
    [[nodiscard]] static std::shared_ptr<const RoundAlarm> of_store(const std::string& host, std::uint16_t port);

    void ring() const;
    [[nodiscard]] bool has_rung() const;
    [[nodiscard]] int fd() const {
        return fd_.get();
    }

private:
    std::string host_;
    std::uint16_t port_;
    os::Fd fd_;
};

}  // namespace ddl::worker
