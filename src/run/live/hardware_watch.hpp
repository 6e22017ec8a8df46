// Looks at the job's GPUs and InfiniBand ports when a round has ended, and waits for GPU memory that comes free late.
//
// Owned by the driver. A helper process reads and judges them (core/agent/hardware_judge), because a broken driver
// blocks its callers. It stays for the whole job: NVML reports only the Xids that come while somebody listens.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "core/agent/agent_events.hpp"
#include "net/timer.hpp"
#include "plan/launch_plan.hpp"
#include "run/children/children.hpp"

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
    void begin_round();
    void on_worker_event(const core::AgentEvent& event);
    // Sends HardwareChecked, and then calls `ready`, if there is one, once the GPU memory is free. Replaces an earlier
    // check. Calls it at once if no round has run since the last one.
    void check(std::function<void()> ready);
    void stop();

    struct Request {
        enum class Kind : std::uint8_t { kBeginRound, kStarted, kEnded, kCheck } kind{};
        int local_rank = 0;
        int pid = 0;
    };

private:
    void send(const Request& request) const;
    void ask();
    void read();
    void give_up();
    void conclude(const wire::HardwareFault& fault);

    Children& children_;
    const plan::LaunchPlan& plan_;
    Sink sink_;
    Warn warn_;
    bool has_devices_;
    net::Timer timer_;
    Helper helper_;
    std::unique_ptr<net::Watch> watch_;
    int unanswered_ = 0;
    bool has_run_ = false;  // a round, since the last check
    std::optional<Instant> checks_since_;
    bool has_said_wait_ = false;
    std::string late_memory_;
    Instant memory_moved_at_{};
    wire::HardwareFault late_fault_;  // found after the driver's time was up: it counts at the next check
    std::function<void()> ready_;
};

}  // namespace ddl::run
