#include "core/agent/coordinator_search.hpp"

#include <algorithm>
#include <utility>

namespace ddl::core {
namespace {

constexpr auto kFirstSeekNotice = std::chrono::seconds(2);
constexpr auto kSeekNotice = std::chrono::seconds(10);
constexpr auto kElectionAway = std::chrono::seconds(5);  // an election that fails is tried again within this time
constexpr auto kWaitAfterRefusal = std::chrono::seconds(15);
constexpr auto kLongestFinalWait = std::chrono::seconds(60);
constexpr const char* kHelloUnanswered =
    "connected, but no answer (another program may own that port, or ddlaunch there may be frozen)";

}  // namespace

void CoordinatorSearch::begin(const AgentContext& context) {
    last_failure_.clear();
    if (!give_up_at_) {
        give_up_at_ = context.now + limit(context.settings);
        // On a console that many nodes share, a second apart.
        const int turn = context.settings.speaks_for_others() ? 0 : context.settings.node.scheduler_order.value_or(0);
        say_at_ = context.now + kFirstSeekNotice + std::chrono::seconds(turn);
    }
}

void CoordinatorSearch::end() {
    refusal_.clear();
    give_up_at_.reset();
    say_at_.reset();
}

void CoordinatorSearch::wait_after_refusal(AgentContext& context, const std::string& why) {
    if (std::exchange(refusal_, why) != why) {
        context.say(Severity::kWarning, why + "; this node keeps trying while that job runs");
    }
    // A pod's coordinator may be gone for minutes while it is replaced.
    const AgentSettings& settings = context.settings;
    give_up_at_ = context.now + (settings.terms.nodes_are_replaced ? limit(settings) : kWaitAfterRefusal);
    say_at_.reset();
}

void CoordinatorSearch::hello_unanswered() {
    last_failure_ = kHelloUnanswered;
}

std::optional<std::string> CoordinatorSearch::on_time(AgentContext& context, bool connected) {
    if (!give_up_at_) {
        return std::nullopt;
    }
    const AgentSettings& settings = context.settings;
    const bool election_away = election_failed_at_ && context.now < *election_failed_at_ + kElectionAway;
    const bool for_ever = election_away && member_;
    if (for_ever) {
        give_up_at_ = context.now + std::max<Duration>(limit(settings), kElectionAway);
    }
    const std::string failure = last_failure_.empty() ? "no answer" : last_failure_;
    const std::string why = connected && !election_away ? kHelloUnanswered : failure;
    if (*give_up_at_ <= context.now && !refusal_.empty()) {
        give_up_at_.reset();
        return "this node has not taken part, and the job that refused it no longer answers: " + refusal_;
    }
    if (*give_up_at_ <= context.now) {
        end();
        return "no coordinator at " + settings.endpoint_text + " within " +
               std::to_string(static_cast<long>(seconds(limit(settings)))) + " s: " + why;
    }
    if (context.due(say_at_)) {
        say_at_ = context.now + kSeekNotice;
        const auto left = std::chrono::ceil<std::chrono::seconds>(*give_up_at_ - context.now);
        const std::string outlook =
            for_ever ? "the job resumes when the coordinator answers" : std::to_string(left.count()) + " s left";
        const bool alone = !connected && !member_;
        if (settings.speaks_for_others()) {
            context.say(Severity::kInfo, {"waiting for the coordinator at " + settings.endpoint_text, why, outlook,
                                          alone ? settings.line_for_seekers : ""});
        }
        // If the other nodes were only inferred, none may be there to speak for this one.
        if (alone && !settings.inference.empty() && !std::exchange(inference_said_, true)) {
            context.say(Severity::kInfo, "no other node has answered yet; " + settings.inference);
        }
    }
    return std::nullopt;
}

Duration CoordinatorSearch::limit(const AgentSettings& settings) const {
    // A coordinator that returns to a final round can only end the job. An evicted pod's replacement can resume it.
    if (is_final_ && !settings.terms.nodes_are_replaced) {
        return std::min<Duration>(settings.terms.rejoin_timeout, kLongestFinalWait);
    }
    return member_ ? settings.terms.rejoin_timeout : settings.join_timeout;
}

}  // namespace ddl::core
