// Warns when a worker waits for a store that nobody serves, because its script has changed MASTER_PORT.
//
// When the agent serves the store, PyTorch's rank 0 does not start one, whatever the port. Many programs never use the
// store, so a store without clients proves nothing: the worker's Python stack must show that it is connecting. The
// checks become less frequent over time, and stop once the store has a client. Driver owns this object, which never
// stops a worker.
#pragma once

#include <functional>
#include <string>

#include "net/timer.hpp"
#include "run/store_host.hpp"
#include "run/workers/workers.hpp"

namespace ddl::run {

class StoreWaitWatch {
public:
    StoreWaitWatch(net::Loop& loop, const StoreHost& store, const Workers& workers,
                   std::function<void(const std::string&)> warn);

    void begin_round(const plan::LaunchPlan& plan, const wire::Assignment& round);

private:
    void look_after(Duration wait);

    const StoreHost& store_;
    const Workers& workers_;
    std::function<void(const std::string&)> warn_;
    net::Timer timer_;
    std::string address_;
    bool was_connecting_ = false;
};

}  // namespace ddl::run
