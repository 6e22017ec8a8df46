// Stands in for run::Workers and run::Tracer in blame_test.cpp: turns what a simulated worker does into core's events.
//
// It replaces only pipes, files and /proc. The product's own functions keep, select and date the output.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/agent/agent_events.hpp"
#include "sim/blame_round.hpp"

namespace ddl::sim::blame {

class WatchedWorker {
public:
    WatchedWorker();
    ~WatchedWorker();

    void on_written(Action::Kind stream, const std::string& text, Instant now);
    void before_sigterm(std::optional<bool> is_in_main_module, Instant now);  // unset: its stack cannot be read
    void add_last_output(core::WorkerEnded& ended, Instant now);

private:
    struct State;
    std::unique_ptr<State> state_;
};

// What a Python worker's stack becomes when its native frames are inside a call that waits for the GPU.
void mark_wait_for_gpu(wire::Stack& stack);

// What NCCL's RAS service tells a node. `behind` are those of its own ranks.
[[nodiscard]] wire::Trace nccl_counters(std::vector<int> behind, bool are_all_equal);

}  // namespace ddl::sim::blame
