#include "core/agent/departure.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "core/agent/stop_signals.hpp"
#include "core/rounds/job.hpp"

namespace ddl::core {
namespace {

// This part of the shutdown timeout is kept for exiting. It is less than a working node keeps for ending its workers,
// so that the verdict arrives first.
constexpr int kExitingPart = 12;
// After other signals than SIGTERM, no node waits for its workers to save, so the verdict comes at once or not at all.
constexpr Duration kPromptVerdict = std::chrono::seconds(2);
constexpr Duration kUnexplainedStay = std::chrono::seconds(2);
// An election takes moments. If it takes longer after a signal, all nodes have probably got that signal.
constexpr Duration kSearchAfterSignal = std::chrono::seconds(3);
constexpr Duration kSearchAfterDrain = std::chrono::minutes(1);

}  // namespace

void Departure::on_signal(const AgentContext& context, const SignalCame& event, Duration grace) {
    signal_ = event;
    const Duration left = grace - context.settings.shutdown_timeout / kExitingPart;
    until_ = context.now + (event.signal == SIGTERM ? left : std::min(left, kPromptVerdict));
}

bool Departure::is_verdict_overdue(const AgentContext& context) const {
    return awaits_verdict_ && until_ <= context.now;
}

int Departure::take_put_off_signal() {
    return std::exchange(awaits_verdict_, false) ? signal_.signal : 0;
}

bool Departure::begin_stay(const AgentContext& context, Generation last) {
    if (!until_ || signal_.signal != SIGTERM) {
        return false;
    }
    until_ = is_drain() ? context.now + kLongestDrain : until_;
    last_round_ = last;
    say_at_ = context.now + kUnexplainedStay;
    if (signal_.request.empty()) {
        others_follow_by_ = context.now + StopSignals::kOneRequest;
    }
    return context.now < until_ && has_reason_to_stay();
}

// Only in a job with trainings does the verdict decide which files a node keeps.
bool Departure::has_reason_to_stay() const {
    return signal_.job_stops ||
           (holding_round_ && (are_parts_needed(*last_round_) || others_follow_by_ || round_ends_));
}

bool Departure::goes_on_staying(AgentContext& context) {
    static_cast<void>(context.due(others_follow_by_));
    const bool serves = until_ && !signal_.job_stops && are_parts_needed(*last_round_);
    if (context.due(until_) || context.due(search_until_)) {
        if (serves && !context.settings.stops_in_one_line()) {
            context.say(Severity::kWarning, "this node leaves before the job has resumed without it");
        }
        return false;
    }
    if (context.due(say_at_) && serves && !context.settings.stops_in_one_line()) {
        context.say(Severity::kInfo, "this node serves its parts of the snapshot until the job has resumed, or for " +
                                         whole_seconds(*until_ - context.now));
    }
    return until_ && has_reason_to_stay();
}

// The replacement of a pod or of a rebooting node comes only when this one has gone.
void Departure::on_lack_of_nodes() {
    if (signal_.request.empty()) {
        stop_waiting();
    }
}

void Departure::on_coordinator_lost(const AgentContext& context) {
    round_ends_ = false;
    search_until_ = search_until_.value_or(context.now + (is_drain() ? kSearchAfterDrain : kSearchAfterSignal));
}

std::optional<Instant> Departure::next_deadline() const {
    return awaits_verdict_ ? until_ : earliest({until_, others_follow_by_, search_until_, say_at_});
}

}  // namespace ddl::core
