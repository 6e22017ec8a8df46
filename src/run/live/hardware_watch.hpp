// Checks the job's GPUs and InfiniBand ports when a round has ended, waits for GPU memory that comes free late, and
// knows how much the workers use their GPUs.
//
// Owned by the driver. It asks `ddl-hardware` (hardware_service.hpp) for a reading every few seconds, and more often
// while a fault is in doubt. Only a fault that lasts reaches the agent. Never blocks.
#pragma once

#include <functional>
#include <optional>

#include "core/agent/agent_events.hpp"
#include "net/timer.hpp"
#include "plan/launch_plan.hpp"
#include "run/children/helper_process.hpp"
#include "run/live/hardware_service.hpp"
#include "wire/rank_status.hpp"

namespace ddl::run {

class HardwareWatch {
public:
    using Sink = std::function<void(core::AgentEvent)>;
    using Warn = std::function<void(const std::string&)>;

    HardwareWatch(Children& children, const plan::LaunchPlan& plan, Sink sink, Warn warn);

    [[nodiscard]] bool has_devices() const {
        return has_devices_;
    }
    void start();  // before the first thread, since it forks
    void begin_round(int nodes);
    void on_worker_event(const core::AgentEvent& event);
    // Sends HardwareChecked, and then calls `ready`, if there is one, once the GPU memory is free. Replaces an earlier
    // check. Calls `ready` at once if no round has run since the last one.
    void check(std::function<void()> ready);
    // Adds the latest reading for these processes, and asks for another if it is old.
    void measure(const std::vector<pid_t>& pids, wire::Usage& usage);
    // Returns what the worker's GPUs do, by the latest reading. In a container, the driver may list no worker at all.
    // All GPUs then count for a worker that `has_gpu_open`.
    [[nodiscard]] std::optional<GpuActivity> activity(int local_rank, bool has_gpu_open) const;
    void stop();

private:
    struct Check {
        Instant since{};
        Instant memory_changed_at{};
        std::string late_memory{};
        bool has_warned_of_fault = false;
        bool has_warned_of_memory = false;
    };

    void ask();
    void on_answer(std::string_view packet);
    [[nodiscard]] bool waits_for_fault(Check& check) const;
    [[nodiscard]] bool waits_for_memory(Check& check) const;
    void give_up(Duration limit);
    void conclude();

    const plan::LaunchPlan& plan_;
    Sink sink_;
    Warn warn_;
    bool has_devices_;
    HelperProcess helper_;
    net::Timer next_reading_;
    HardwareAnswer latest_;
    Instant read_at_{};
    core::LastingFault lasting_;
    bool has_unchecked_round_ = false;     // a round has begun since the last check
    bool was_check_inconclusive_ = false;  // the last check timed out, and no fault was known
    bool is_overdue_ = false;              // the helper has missed a deadline, and has not answered since
    std::optional<Check> check_;
    std::function<void()> ready_;
};

}  // namespace ddl::run
