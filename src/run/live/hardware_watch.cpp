#include "run/live/hardware_watch.hpp"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "base/text.hpp"
#include "os/clock.hpp"
#include "os/infiniband.hpp"
#include "os/nvml.hpp"

namespace ddl::run {
namespace {

using RequestKind = HardwareRequest::Kind;

constexpr auto kDriverAnswerLimit = std::chrono::seconds(2);
constexpr auto kHardwarePollInterval = std::chrono::milliseconds(100);
constexpr auto kMemoryWarningDelay = std::chrono::seconds(1);
// If the GPU memory in use does not change for this long, it is assumed to belong to another container, and the wait
// for its release ends.
constexpr auto kUnchangedMemoryLimit = std::chrono::seconds(60);
constexpr Duration kHardwareReadingInterval = std::chrono::seconds(5);
constexpr Duration kTransientFaultLimit = std::chrono::seconds(10);

Duration transient_fault_limit(const plan::LaunchPlan& plan) {
    return std::min(kTransientFaultLimit, plan.supervision.teardown_timeout);
}

core::HardwareUse hardware_use(const plan::LaunchPlan& plan) {
    const auto value = [&plan](const char* name) -> std::optional<std::string> {
        const auto& fixed = plan.fixed_environment;
        const auto set =
            std::find_if(fixed.rbegin(), fixed.rend(), [name](const auto& one) { return one.name == name; });
        const char* const inherited = std::getenv(name);
        return set != fixed.rend()    ? set->value
               : inherited != nullptr ? std::optional<std::string>(inherited)
                                      : std::nullopt;
    };
    return {value("CUDA_VISIBLE_DEVICES"),     plan.workers,
            value("NCCL_IB_HCA").value_or(""), value("NCCL_IB_DISABLE").value_or(""),
            value("NCCL_NET").value_or(""),    std::max(1, plan.gpus_per_worker)};
}

std::string unchecked_because(const std::string& reason) {
    return "this node's GPUs and network adapters are no longer checked: " + reason;
}

}  // namespace

HardwareWatch::HardwareWatch(Children& children, const plan::LaunchPlan& plan, Sink sink, Warn warn)
    : plan_(plan),
      sink_(std::move(sink)),
      warn_(std::move(warn)),
      has_devices_(os::has_nvml() || os::has_infiniband()),
      helper_(children, nullptr,
              [this] { warn_(unchecked_because(std::string(kHardwareProcessName) + " has ended")); }),
      next_reading_(children.loop()),
      lasting_(transient_fault_limit(plan)) {
}

void HardwareWatch::start() {
    const auto serve = [this](const os::Fd& socket) {
        serve_hardware(socket, hardware_use(plan_));
    };
    if (!has_devices_) {
        return;
    }
    if (const Result<void> started = helper_.start(kHardwareProcessName, serve); !started) {
        warn_(unchecked_because(started.error().message));
        return;
    }
    read_at_ = os::now();
    ask();
}

void HardwareWatch::begin_round(int nodes) {
    has_unchecked_round_ = has_devices_;
    // Faults from before this round are marked as old, so that they are not blamed for a failure in it. That is skipped
    // if the last check timed out, so that a fault which it missed still counts at the next failure.
    if (!was_check_inconclusive_) {
        helper_.tell(wire::encode_fields(HardwareRequest{RequestKind::kMarkOld}));
    }
    helper_.tell(wire::encode_fields(HardwareRequest{.kind = RequestKind::kBeginRound, .nodes = nodes}));
    lasting_.begin_round();
    // Read again at once. If the suspected fault has ended, a new fault must not be taken for its continuation.
    if (lasting_.is_in_doubt()) {
        next_reading_.start(Duration::zero(), [this] { ask(); });
    }
}

void HardwareWatch::on_worker_event(const core::AgentEvent& event) {
    if (const auto* started = std::get_if<core::WorkerStarted>(&event)) {
        helper_.tell(wire::encode_fields(HardwareRequest{RequestKind::kStarted, started->local_rank, started->pid}));
    } else if (const auto* ended = std::get_if<core::WorkerEnded>(&event)) {
        helper_.tell(wire::encode_fields(HardwareRequest{RequestKind::kEnded, ended->local_rank}));
    }
}

void HardwareWatch::check(std::function<void()> ready) {
    if (!has_unchecked_round_ && ready) {
        ready();
        return;
    }
    ready_ = std::move(ready);
    if (!check_) {
        check_ = Check{os::now()};
        ask();
    }
}

void HardwareWatch::measure(const std::vector<pid_t>& pids, wire::Usage& usage) {
    const Duration age = os::now() - read_at_;
    if (age > 2 * kHardwareReadingInterval) {
        return;  // The reading is stale, because there is no driver or the driver hangs.
    }
    if (age > std::chrono::seconds(1) && !helper_.is_busy() && !check_) {
        ask();
    }
    usage.measuring = usage.measuring || helper_.is_busy();
    std::int64_t largest_bytes = INT64_MIN;
    for (const GpuUse& use : latest_.uses) {
        if (std::ranges::find(pids, use.pid) == pids.end()) {
            continue;
        }
        if (use.bytes >= 0) {
            usage.gpu_memory_bytes = usage.gpu_memory_bytes.value_or(0) + use.bytes;
        }
        // Report the GPU on which the worker has most memory. Ranks often have a small context on GPU 0 as well.
        if (use.percent >= 0 && use.bytes > largest_bytes) {
            largest_bytes = use.bytes;
            usage.gpu_percent = use.percent;
        }
    }
}

std::optional<GpuActivity> HardwareWatch::activity(int local_rank, bool has_gpu_open) const {
    const std::vector<GpuActivity>& gpus = latest_.activities;
    const bool lists_workers = std::ranges::any_of(gpus, [](const GpuActivity& gpu) { return gpu.local_rank >= 0; });
    if (os::now() - read_at_ > 2 * kHardwareReadingInterval || !(lists_workers || has_gpu_open)) {
        return std::nullopt;
    }
    std::optional<GpuActivity> found;
    for (const GpuActivity& gpu : gpus) {
        if (!lists_workers || gpu.local_rank == local_rank) {
            found = found.value_or(gpu);
            found->busy_percent = lists_workers ? found->busy_percent : std::max(found->busy_percent, gpu.busy_percent);
            found->memory_percent = std::max(found->memory_percent, gpu.memory_percent);
        }
    }
    return found;
}

std::vector<core::GpuLoad> HardwareWatch::loads() const {
    return os::now() - read_at_ > 2 * kHardwareReadingInterval ? std::vector<core::GpuLoad>() : latest_.loads;
}

void HardwareWatch::stop() {
    check_.reset();
    next_reading_.cancel();
    helper_.stop();
}

// Requests a reading from the helper. If the helper has missed a deadline and still hangs, it is not waited for again.
// During a check, the deadline is longer if the last reading showed a fault that is not yet confirmed.
void HardwareWatch::ask() {
    next_reading_.cancel();
    const std::string request = wire::encode_fields(HardwareRequest{RequestKind::kRead});
    if (is_overdue_ || !helper_.ask(request, [this](std::string_view packet) { on_answer(packet); })) {
        on_answer({});
    } else if (check_) {
        const Duration limit = lasting_.is_in_doubt() ? kTransientFaultLimit : kDriverAnswerLimit;
        helper_.set_deadline(limit, [this, limit] { give_up(limit); });
    }
}

// Handles a reading. An empty `packet` means that the helper did not answer, and is treated as a reading with no fault.
void HardwareWatch::on_answer(std::string_view packet) {
    const std::string known_fault = lasting_.fault().text;
    latest_ = wire::decode_fields<HardwareAnswer>(packet).value_or(HardwareAnswer());
    lasting_.on_finding(latest_.finding, os::now());
    if (!packet.empty()) {
        read_at_ = os::now();
        is_overdue_ = false;
        if (helper_.is_busy()) {
            return;  // A check began during this reading and has requested a newer one, so wait for that answer.
        }
    }
    const bool waits = check_ && (waits_for_fault(*check_) || waits_for_memory(*check_));
    if (!packet.empty()) {
        const bool is_urgent = waits || lasting_.is_in_doubt();
        next_reading_.start(is_urgent ? kHardwarePollInterval : kHardwareReadingInterval, [this] { ask(); });
    }
    if (check_ && !waits) {
        conclude();
    } else if (!check_ && !has_unchecked_round_ && lasting_.fault().text != known_fault) {
        // Report a change on an idle node too, so that a spare is known to be broken before it is needed.
        sink_(core::HardwareChecked{lasting_.fault()});
    }
}

bool HardwareWatch::waits_for_fault(Check& check) const {
    if (lasting_.is_in_doubt() && latest_.finding.may_pass && !std::exchange(check.has_warned_of_fault, true)) {
        // The text has a remedy after its colon. Leave that out, because the fault may still go away.
        const std::string& text = latest_.finding.text;
        warn_(text.substr(0, text.find(": ")) + "; waiting up to " + decimal(seconds(transient_fault_limit(plan_))) +
              " s to see whether that lasts");
    }
    return lasting_.is_in_doubt();
}

bool HardwareWatch::waits_for_memory(Check& check) const {
    const std::string& memory = latest_.late_memory;
    if (memory.empty() || !ready_ || !lasting_.fault().text.empty()) {
        return false;
    }
    if (std::exchange(check.late_memory, memory) != memory) {
        check.memory_changed_at = read_at_;
    }
    const Duration limit = plan_.supervision.teardown_timeout;
    if (read_at_ - check.since >= limit || read_at_ - check.memory_changed_at >= kUnchangedMemoryLimit) {
        warn_("going on although " + memory + " are still in use (--teardown-timeout)");
        return false;
    }
    if (read_at_ - check.since >= kMemoryWarningDelay && !std::exchange(check.has_warned_of_memory, true)) {
        warn_("the driver has not yet freed " + memory + " that the ended workers held; waiting up to " +
              decimal(seconds(limit)) + " s (--teardown-timeout)");
    }
    return true;
}

void HardwareWatch::give_up(Duration limit) {
    warn_("the driver of the GPUs or network adapters has not answered for " + decimal(seconds(limit)) +
          " s, so they are not checked; if workers hang, look at nvidia-smi and dmesg");
    is_overdue_ = true;
    conclude();
}

void HardwareWatch::conclude() {
    check_.reset();
    has_unchecked_round_ = false;
    was_check_inconclusive_ = is_overdue_ && lasting_.fault().text.empty();
    const std::function<void()> ready = std::exchange(ready_, nullptr);
    sink_(core::HardwareChecked{lasting_.fault()});
    if (ready) {
        ready();
    }
}

}  // namespace ddl::run
