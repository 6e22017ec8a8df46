// Checks the job's GPUs and InfiniBand ports when a round has ended, waits until the driver has freed the ended
// workers' GPU memory, and knows how much the workers use their GPUs.
//
// Driver owns this object. It asks the helper `ddl-hardware` (hardware_service.hpp) for a reading every few seconds,
// and more often while a fault may still be transient. Only a persistent fault is reported. No function blocks.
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
    void start();  // Forks the helper process, so call this before any thread is started.
    void begin_round(int nodes);
    void on_worker_event(const core::AgentEvent& event);
    // Checks the hardware and sends HardwareChecked to the sink. If `ready` is set, the check also waits for the GPU
    // memory to be freed and then calls `ready`. A new call replaces the callback of a check that still runs. If no
    // round has run since the last check, `ready` is called at once.
    void check(std::function<void()> ready);
    // Adds the GPU use of `pids` from the latest reading to `usage`. Requests a new reading if that reading is old.
    void measure(const std::vector<pid_t>& pids, wire::Usage& usage);
    // Returns the activity of the worker's GPUs in the latest reading. In a container, the driver may list no worker at
    // all. In that case, all GPUs are attributed to any worker for which `has_gpu_open` is true.
    [[nodiscard]] std::optional<GpuActivity> activity(int local_rank, bool has_gpu_open) const;
    // Returns the loads of the workers' GPUs in the latest reading, or none if that reading is old.
    [[nodiscard]] std::vector<core::GpuLoad> loads() const;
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
    bool has_unchecked_round_ = false;     // A round has begun since the last check.
    bool was_check_inconclusive_ = false;  // The last check timed out, and no fault was known.
    bool is_overdue_ = false;              // The helper has missed a deadline and has not answered since.
    std::optional<Check> check_;
    std::function<void()> ready_;
};

}  // namespace ddl::run
