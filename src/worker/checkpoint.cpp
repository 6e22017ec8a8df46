#include "ddlaunch/checkpoint.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <thread>

#include "ddlaunch/ddlaunch.h"
#include "worker/agent_link.hpp"
#include "worker/planned_stop.hpp"

namespace ddlaunch {
namespace {

using ddl::wire::StepAnswer;
using ddl::wire::StepWord;
using ddl::wire::StepWords;

constexpr std::chrono::microseconds kLookAgain{100};

std::atomic<bool> has_program_asked = false;
std::atomic<int> stop_holds = 0;

// As the agent writes it.
std::chrono::milliseconds now() {
    return std::chrono::duration_cast<std::chrono::milliseconds>(std::chrono::steady_clock::now().time_since_epoch());
}

void tell_that_it_went_on() noexcept {
    try {
        if (ddl::worker::AgentLink* const agent = ddl::worker::AgentLink::of_process()) {
            agent->send(ddl::wire::StepPassed{World::from_environment().generation});
        }
    } catch (...) {  // no memory: the agent will wait until its limit
    }
}

StepWord await_decision(const StepWords& words, std::uint64_t step) noexcept {
    StepWord word = StepWord::kWait;
    while ((word = ddl::wire::word_about(words, step)) == StepWord::kWait) {
        std::this_thread::sleep_for(kLookAgain);  // the agent withdraws what it cannot decide
    }
    return word;
}

// Something is asked for, and this step is not before it.
CheckpointRequest answer(StepWords& words, std::uint64_t step) noexcept {
    const StepWord word = await_decision(words, step);
    const auto before = static_cast<StepAnswer>(words.answered.load());
    if (word == StepWord::kGoOn || before == StepAnswer::kWentOn ||
        (before == StepAnswer::kStopped && stop_holds > 0)) {
        return {};
    }
    if (before == StepAnswer::kStopped) {
        words.answered = static_cast<std::uint32_t>(StepAnswer::kWentOn);
        tell_that_it_went_on();
        return {};
    }
    words.answered = static_cast<std::uint32_t>(StepAnswer::kStopped);
    const std::chrono::milliseconds until(words.stop_by.load());
    return {true, std::max(until - now(), std::chrono::milliseconds(0))};
}

}  // namespace

CheckpointRequest checkpoint_requested(std::uint64_t step) noexcept {
    StepWords& words = ddl::worker::progress_page().steps;
    has_program_asked.store(true, std::memory_order_relaxed);
    return ddl::wire::ask_about(words, step) == StepWord::kGoOn ? CheckpointRequest{} : answer(words, step);
}

}  // namespace ddlaunch

namespace ddl::worker {

std::uint64_t planned_stop_at(std::uint64_t step) noexcept {
    wire::StepWords& words = progress_page().steps;
    const bool is_due = wire::ask_about(words, step) != wire::StepWord::kGoOn &&
                        ddlaunch::await_decision(words, step) == wire::StepWord::kStop;
    return is_due ? words.order.load() : 0;
}

std::uint64_t planned_stop_reached() noexcept {
    const wire::StepWords& words = progress_page().steps;
    const bool is_reached = words.asked != 0 && wire::word_about(words, words.asked - 1) == wire::StepWord::kStop;
    return is_reached ? words.order.load() : 0;
}

bool is_node_leaving() noexcept {
    return progress_page().stop_phase == wire::StopPhase::kAwaitsSnapshot;
}

bool is_stop_near() noexcept {
    const wire::StepWords& words = progress_page().steps;
    const bool has_passed = words.answered == static_cast<std::uint32_t>(wire::StepAnswer::kWentOn);
    return is_node_leaving() || (words.order != 0 && !has_passed);
}

bool pass_planned_stop() noexcept {
    constexpr auto kWentOn = static_cast<std::uint32_t>(wire::StepAnswer::kWentOn);
    if (ddlaunch::has_program_asked || ddlaunch::stop_holds > 0) {
        return false;
    }
    if (planned_stop_reached() != 0 && progress_page().steps.answered.exchange(kWentOn) != kWentOn) {
        ddlaunch::tell_that_it_went_on();
    }
    return true;
}

bool is_stop_a_rehearsal() noexcept {
    return progress_page().steps.is_rehearsal != 0;
}

StopHold::StopHold() noexcept {
    ++ddlaunch::stop_holds;
}

StopHold::~StopHold() {
    --ddlaunch::stop_holds;
}

}  // namespace ddl::worker

extern "C" int ddl_checkpoint_requested(uint64_t step, int64_t* left_ms) {
    const ddlaunch::CheckpointRequest request = ddlaunch::checkpoint_requested(step);
    if (left_ms != nullptr) {
        *left_ms = request.left.count();
    }
    return request.requested ? 1 : 0;
}
