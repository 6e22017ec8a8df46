// Manages the CollectiveChannel that this process's public collectives use, and its connection to the store.
//
// The first collective call opens the channel. run_elastic gives each round its own channel, so that a call is never
// matched with another rank's call from a different round, or from outside the training function.
#pragma once

#include "worker/process_wide.hpp"

namespace ddl::worker {

// While this object exists, the process's collectives use a channel of the current round. It lives as long as the
// training function runs.
class DDL_PROCESS_WIDE RoundCollectives {
public:
    RoundCollectives();
    ~RoundCollectives();
    RoundCollectives(const RoundCollectives&) = delete;
    RoundCollectives& operator=(const RoundCollectives&) = delete;
};

}  // namespace ddl::worker
