#include "run/live/hardware_watch.hpp"

#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <utility>

#include "base/text.hpp"
#include "core/agent/hardware_judge.hpp"
#include "os/clock.hpp"
#include "os/infiniband.hpp"
#include "os/nvml.hpp"

namespace ddl::run {
namespace {

using RequestKind = HardwareWatch::Request::Kind;

constexpr auto kDriverAnswerLimit = std::chrono::seconds(2);
constexpr auto kMemoryPollInterval = std::chrono::milliseconds(100);
constexpr auto kUnsaidMemoryWait = std::chrono::seconds(1);
constexpr auto kUnchangedMemoryLimit = std::chrono::seconds(60);  // it is then taken for another container's
constexpr int kHardwareReadingIntervalMs = 5000;

struct HardwareAnswer {
    bool was_asked = false;
    bool is_new = false;
    int local_rank = -1;
    std::array<char, 1024> fault{};
    std::array<char, 64> late_memory{};
};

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
    return {value("CUDA_VISIBLE_DEVICES"), plan.workers, value("NCCL_IB_HCA").value_or("")};
}

// Between rounds it also tells of a change unasked, so that a spare is known to be broken before it is needed.
void serve_hardware(const os::Fd& socket, const core::HardwareUse& use) {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    const auto read_gpus = os::open_gpu_health();
    core::HardwareJudge judge(use, {read_gpus(), os::infiniband_ports()});
    std::string told;
    const auto tell = [&](bool was_asked) {
        const wire::HardwareFault fault = judge.fault();
        if (std::exchange(told, fault.text) != fault.text || was_asked) {
            HardwareAnswer answer{was_asked, fault.is_new, fault.local_rank};
            fault.text.copy(answer.fault.data(), answer.fault.size() - 1);
            judge.late_memory().copy(answer.late_memory.data(), answer.late_memory.size() - 1);
            ::send(socket.get(), &answer, sizeof answer, MSG_NOSIGNAL);
        }
    };
    tell(false);
    for (bool is_in_round = false;;) {
        pollfd input{socket.get(), POLLIN, 0};
        HardwareWatch::Request request{RequestKind::kCheck};
        const bool is_asked = ::poll(&input, 1, kHardwareReadingIntervalMs) > 0;
        if (is_asked && ::recv(socket.get(), &request, sizeof request, 0) <= 0) {
            return;
        }
        if (request.kind == RequestKind::kBeginRound) {
            is_in_round = true;
            judge.begin_round();
        } else if (request.kind == RequestKind::kStarted) {
            judge.on_worker_started(request.local_rank, request.pid);
        } else if (request.kind == RequestKind::kEnded) {
            judge.on_worker_ended(request.local_rank);
        } else {
            judge.on_reading({read_gpus(), os::infiniband_ports()});
            is_in_round = is_in_round && !is_asked;
            if (!is_in_round) {
                tell(is_asked);
            }
        }
    }
}

}  // namespace

HardwareWatch::HardwareWatch(Children& children, const plan::LaunchPlan& plan, Sink sink, Warn warn)
    : children_(children),
      plan_(plan),
      sink_(std::move(sink)),
      warn_(std::move(warn)),
      has_devices_(os::has_nvml() || os::has_infiniband()),
      timer_(children.loop()) {
}

void HardwareWatch::start() {
    if (!has_devices_) {
        return;
    }
    const auto serve = [this](const os::Fd& socket) {
        serve_hardware(socket, hardware_use(plan_));
    };
    if (Result<Helper> helper = children_.fork("ddl-hardware", serve)) {
        helper_ = std::move(*helper);
        watch_ = children_.loop().watch_readable(helper_.socket.get(), [this] { read(); });
    }
}

void HardwareWatch::begin_round() {
    has_run_ = has_devices_;
    send({RequestKind::kBeginRound});
}

void HardwareWatch::on_worker_event(const core::AgentEvent& event) {
    if (const auto* started = std::get_if<core::WorkerStarted>(&event)) {
        send({RequestKind::kStarted, started->local_rank, started->pid});
    } else if (const auto* ended = std::get_if<core::WorkerEnded>(&event)) {
        send({RequestKind::kEnded, ended->local_rank});
    }
}

void HardwareWatch::check(std::function<void()> ready) {
    if (!has_run_ && ready) {
        ready();
        return;
    }
    ready_ = std::move(ready);
    if (checks_since_) {
        return;
    }
    checks_since_ = os::now();
    has_said_wait_ = false;
    late_memory_.clear();
    if (helper_.socket && unanswered_ == 0) {  // a driver that hangs is waited for only once
        ask();
    } else {
        conclude({});
    }
}

void HardwareWatch::stop() {
    checks_since_.reset();
    timer_.cancel();
    watch_.reset();
    helper_ = {};
}

void HardwareWatch::send(const Request& request) const {
    if (helper_.socket) {
        ::send(helper_.socket.get(), &request, sizeof request, MSG_NOSIGNAL | MSG_DONTWAIT);
    }
}

void HardwareWatch::ask() {
    ++unanswered_;
    send({RequestKind::kCheck});
    timer_.start(kDriverAnswerLimit, [this] { give_up(); });
}

void HardwareWatch::give_up() {
    warn_("the driver of the GPUs or network adapters has not answered for " + decimal(seconds(kDriverAnswerLimit)) +
          " s, so they are not checked; if workers hang, look at nvidia-smi and dmesg");
    conclude({});
}

void HardwareWatch::read() {
    HardwareAnswer answer;
    const ssize_t count = ::recv(helper_.socket.get(), &answer, sizeof answer, MSG_DONTWAIT);
    if (count <= 0) {
        if (count == 0 || (errno != EAGAIN && errno != EINTR)) {
            const bool was_checking = checks_since_.has_value();
            stop();
            was_checking ? conclude({}) : void();
        }
        return;
    }
    unanswered_ -= answer.was_asked ? 1 : 0;
    const wire::HardwareFault fault{answer.fault.data(), answer.is_new, answer.local_rank};
    if (!checks_since_) {
        late_fault_ = answer.was_asked && fault.is_new ? fault : late_fault_;
        sink_(core::HardwareChecked{fault});
        return;
    }
    if (!answer.was_asked) {
        return;
    }
    const std::string memory = ready_ && fault.text.empty() ? answer.late_memory.data() : "";
    const Duration waited = os::now() - *checks_since_;
    const Duration limit = plan_.supervision.teardown_timeout;
    if (std::exchange(late_memory_, memory) != memory) {
        memory_moved_at_ = os::now();
    }
    if (!memory.empty() && waited < limit && os::now() - memory_moved_at_ < kUnchangedMemoryLimit) {
        if (waited >= kUnsaidMemoryWait && !std::exchange(has_said_wait_, true)) {
            warn_("the driver has not yet freed " + memory + " that the ended workers held; waiting up to " +
                  decimal(seconds(limit)) + " s (--teardown-timeout)");
        }
        timer_.start(kMemoryPollInterval, [this] { ask(); });
        return;
    }
    if (!memory.empty()) {
        warn_("going on although " + memory + " are still in use (--teardown-timeout)");
    }
    conclude(fault);
}

void HardwareWatch::conclude(const wire::HardwareFault& fault) {
    timer_.cancel();
    checks_since_.reset();
    has_run_ = false;
    const std::function<void()> ready = std::exchange(ready_, nullptr);
    const wire::HardwareFault late = std::exchange(late_fault_, {});
    sink_(core::HardwareChecked{fault.is_new || late.text.empty() ? fault : late});
    if (ready) {
        ready();
    }
}

}  // namespace ddl::run
