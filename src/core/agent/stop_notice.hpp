// Decides whether and when an agent prints "stopping round N". This class is part of core::Agent, and does no I/O.
//
// After a failure the line is held back, because the restart message or the final report will describe the failure
// better, with its first cause. The line is printed only if that message takes long, or if none will come. A stop that
// the user has requested needs no line, because the request was announced when it was made.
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

    // Discards the held message. Call it when another message reports the failure.
    void drop() {
        held_.reset();
    }

    // Prints the held message now. Call it when no other message will report the failure.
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
