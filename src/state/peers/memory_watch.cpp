#include "state/peers/memory_watch.hpp"

#include <utility>

#include "worker/quiet_thread.hpp"

namespace ddl::state {

MemoryWatch::MemoryWatch(AgentParts agent, React react)
    : agent_(std::move(agent)),
      react_(std::move(react)),
      thread_(worker::start_quiet_thread([this, stopped = stop_.get_future()] {
          while (stopped.wait_for(poll()) == std::future_status::timeout) {
          }
      })) {
}

MemoryWatch::~MemoryWatch() {
    stop_.set_value();
    thread_.join();
}

std::chrono::milliseconds MemoryWatch::poll() const try {
    constexpr std::chrono::milliseconds kShortestIdlePoll(50);
    const wire::MemoryAdvice advice = agent_.memory_advice();
    const Outcome outcome = react_(advice.pressure);
    if (outcome == Outcome::kFreedMemory) {
        return {};
    }
    return outcome == Outcome::kHoldsMemory ? advice.ask_again_in : std::max(advice.ask_again_in, kShortestIdlePoll);
} catch (const std::exception&) {
    // The round is over, or the agent does not answer. Other threads report both errors.
    return wire::kLongestMemoryPoll;
}

}  // namespace ddl::state
