#include "core/agent/interruption.hpp"

#include "core/rounds/job.hpp"
#include "core/rounds/leases.hpp"

namespace ddl::core {

void Interruption::end_round(AgentContext& context) {
    if (has_paused()) {
        context.emit(PauseWorkers{false});
    }
    final_ = false;
    unleased_ = false;
    lease_due_.reset();
    announced_ = false;
}

void Interruption::on_silence(AgentContext& context) {
    silent_since_ = context.now;
    announce(context, "the coordinator at " + context.settings.endpoint_text + " does not answer; waiting up to " +
                          whole_seconds(limit(context)));
}

bool Interruption::on_answer(AgentContext& context) {
    if (!std::exchange(silent_since_, std::nullopt)) {
        return false;
    }
    if (!unleased_) {
        announce_end(context, "");
    }
    return true;
}

void Interruption::on_session_down() {
    silent_since_.reset();
    announced_ = false;
}

// The deadline for a new lease is one lease timeout later than the interruption limit. Once the coordinator is
// reachable again, it may need that long to regain its own right to grant leases.
void Interruption::on_lease_over(AgentContext& context) {
    unleased_ = true;
    const std::string cause = "cannot reach the coordinator, or it has lost its quorum: ";
    if (final_) {
        announce(context, cause + "the workers keep running");
        return;
    }
    lease_due_ = context.now + limit(context) + context.settings.terms.lease;
    context.emit(PauseWorkers{true});
    announce(context, cause + "the workers are paused, for up to " + whole_seconds(limit(context)) +
                          " (--rdzv-conf interruption_timeout)");
}

void Interruption::on_lease(AgentContext& context) {
    const bool paused = has_paused();
    lease_due_.reset();
    if (paused) {
        context.emit(PauseWorkers{false});
    }
    if (std::exchange(unleased_, false)) {
        announce_end(context, paused ? ": the workers continue" : "");
    }
}

Duration Interruption::silence(const AgentContext& context) const {
    return context.now - silent_since_.value_or(context.now) + context.settings.terms.lease;
}

bool Interruption::is_silence_over_limit(const AgentContext& context) const {
    return silent_since_ && *silent_since_ + limit(context) <= context.now;
}

bool Interruption::gives_up_on_lease(const AgentContext& context) {
    return context.due(lease_due_);
}

std::optional<Instant> Interruption::next_deadline(const AgentContext& context) const {
    return earliest({lease_due_, silent_since_ ? std::optional(*silent_since_ + limit(context)) : std::nullopt});
}

Duration Interruption::limit(const AgentContext& context) const {
    return interruption_limit(context.settings.terms.interruption, final_);
}

void Interruption::announce(AgentContext& context, const std::string& text) {
    if (!announced_ && context.settings.speaks_for_others()) {
        announced_ = true;
        context.say(Severity::kWarning, text);
    }
}

void Interruption::announce_end(AgentContext& context, const std::string& consequence) {
    if (std::exchange(announced_, false)) {
        context.say(Severity::kInfo, "the connection to the coordinator is restored" + consequence);
    }
}

}  // namespace ddl::core
