// Reads which processes use this node's GPUs, and how much, while somebody looks at the job.
//
// Owned by UsageMeter. NVML can take seconds, and hangs with a broken GPU, so a helper process calls it. The helper
// ends when nobody has asked for a while. The end of a round sweeps it away like any stray child.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <vector>

#include "net/timer.hpp"
#include "os/fd.hpp"
#include "wire/rank_status.hpp"

namespace ddl::run {

class GpuMeter {
public:
    struct Use {
        std::int64_t bytes = -1;  // negative: unknown
        pid_t pid = 0;
        int percent = -1;  // of the whole GPU; negative: unknown
    };

    explicit GpuMeter(net::Loop& loop) : loop_(loop), idle_(loop) {
    }

    // Adds the latest reading for these processes, and keeps readings coming. Never blocks.
    void measure(const std::vector<pid_t>& pids, wire::Usage& usage);

private:
    void start();
    void read();
    void stop();

    net::Loop& loop_;
    net::Timer idle_;
    os::Fd socket_;
    std::unique_ptr<net::Watch> watch_;
    std::vector<Use> uses_;
    bool has_reading_ = false;  // from the present helper
    Instant heard_at_{};        // or started
    Instant retry_at_{};
};

}  // namespace ddl::run
