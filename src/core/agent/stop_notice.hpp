// Decides whether and when an agent says that a round is stopping. Part of core::Agent. Pure.
//
// A failure is told by the restart's line or by the final report, which know its first cause. This line comes only if
// they take long, or if the job goes on without them. A request has been told when it was made.
#pragma once

#include <optional>
#include <string>

#include "core/agent/agent_context.hpp"

namespace ddl::core {

class StopNotice {
public:
    static constexpr auto kNoticeable = std::chrono::seconds(2);

    void on_stop(AgentContext& context, int round, const wire::Stop& stop) {
        const UserMessage message{"stopping round " + std::to_string(round), stop.why};
        if (stop.reason == wire::StopReason::kFailure) {
            context.say(Severity::kDebug, message);
            held_ = Held{message, context.now + kNoticeable};
        } else if (stop.is_requested) {
            context.say(Severity::kDebug, message);
        } else {
            context.say(stop.signal == 0 ? Severity::kInfo : Severity::kWarning, message);
        }
    }

    // Another line tells of the failure.
    void drop() {
        held_.reset();
    }

    // No other line will tell of the failure.
    void say_now(AgentContext& context) {
        if (const std::optional<Held> held = std::exchange(held_, std::nullopt)) {
            context.say(Severity::kWarning, held->message);
        }
    }

    void on_time(AgentContext& context) {
        if (held_ && held_->due <= context.now) {
            say_now(context);
        }
    }

    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return held_ ? std::optional(held_->due) : std::nullopt;
    }

private:
    struct Held {
        UserMessage message;
        Instant due;
    };
    std::optional<Held> held_;
};

}  // namespace ddl::core
