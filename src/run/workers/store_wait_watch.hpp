// Finds a worker that waits for a store that nobody serves, because its script or a wrapper has changed MASTER_PORT.
//
// When the agent serves the store, PyTorch's rank 0 does not start one, whatever the port. So the store is then opened
// at that port too, or else a warning is printed. The worker's Python stack must show that it is connecting, because
// another program may be about to listen at its MASTER_PORT. The checks become less frequent over time. Driver owns
// this object, which never stops a worker.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "net/timer.hpp"
#include "run/store_host.hpp"
#include "run/workers/workers.hpp"

namespace ddl::run {

class StoreWaitWatch {
public:
    StoreWaitWatch(net::Loop& loop, StoreHost& store, const Workers& workers,
                   std::function<void(const std::string&)> warn);

    void begin_round(const plan::LaunchPlan& plan, const wire::Assignment& round);

private:
    [[nodiscard]] Duration shortest_pause() const;
    void look(Duration age);

    StoreHost& store_;
    const Workers& workers_;
    std::function<void(const std::string&)> warn_;
    net::Timer timer_;
    std::string address_;
    std::uint16_t port_ = 0;
    bool is_under_slurm_ = false;
    std::optional<Duration> waits_since_;  // The round's age when the worker was first seen to wait in vain.
};

}  // namespace ddl::run
