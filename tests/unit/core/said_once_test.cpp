// Each event is said once, and its parts reach the console of every node.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/notice.hpp"
#include "core/rounds/settlement.hpp"
#include "unit/core/agent_harness.hpp"

namespace ddl::core {
namespace {

// Returns what the console shows of the effects.
std::string console_of(const std::vector<AgentEffect>& effects) {
    std::string text;
    for (const AgentEffect& effect : effects) {
        if (const auto* said = std::get_if<Say>(&effect); said != nullptr && said->severity != Severity::kDebug) {
            text += (said->severity == Severity::kWarning ? "warning: " : "") + said->message.line() + "\n";
        }
    }
    return text;
}

std::string console_after(const wire::Stop& stop) {
    AgentHarness agent;
    agent.run();
    return console_of(agent.step_with_late_line(FromCoordinator{stop}));
}

TEST(SaidOnce, AStopIsToldAtOnceOnlyIfNoOtherLineTellsOfIt) {
    using enum wire::StopReason;
    EXPECT_EQ(console_after({{0, 1}, kFailure, "a death"}), "");
    EXPECT_EQ(console_after({.generation = {0, 1}, .reason = kMembership, .why = "a drain", .is_requested = true}), "");
    EXPECT_EQ(console_after({{0, 1}, kMembership, "growth"}), "stopping round 1: growth\n");
    EXPECT_EQ(console_after({.generation = {0, 1}, .reason = kMembership, .why = "a signal", .signal = SIGTERM}),
              "warning: stopping round 1: a signal\n");
}

TEST(SaidOnce, AFailureThatNoRestartExplainsIsNotLost) {
    const std::string line = "warning: stopping round 1: rank 0 died\n";
    AgentHarness slow;
    slow.wait_again();
    slow.advance(StopNotice::kNoticeable);
    EXPECT_EQ(console_of(slow.step_with_late_line(AgentTime{})), line) << "another node is slow";
    AgentHarness quick;
    quick.wait_again();
    EXPECT_EQ(console_of(quick.step_with_late_line(FromCoordinator{AgentHarness::assignment(2)})), line);
}

TEST(SaidOnce, TheRestartsLineIsTheOnlyOne) {
    AgentHarness agent;
    agent.wait_again();
    EXPECT_EQ(console_of(agent.step_with_late_line(
                  FromCoordinator{wire::Notice{.message = {"restart"}, .cause = wire::Death{}}})),
              "restart\n");
    agent.advance(StopNotice::kNoticeable);
    EXPECT_EQ(console_of(agent.step_with_late_line(AgentTime{})), "");
}

TEST(SaidOnce, ANoticeKeepsItsParts) {
    const UserMessage message{"a: b", "c; d", "e; f", "g"};
    AgentHarness agent;
    agent.wait();
    agent.hear(as_notice(message));
    EXPECT_EQ(agent.last<Say>().message, message);
}

TEST(SaidOnce, ARefusalKeepsItsRemedyApart) {
    AgentHarness agent;
    agent.join();
    agent.hear(wire::Refused{.reason = "it differs; try this", .remedy_bytes = 8});
    const wire::JobOver over = agent.last<Report>().over;
    EXPECT_EQ(with_remedy_at_end(over.why, static_cast<std::size_t>(over.remedy_bytes)).remedy, "try this");
}

TEST(SaidOnce, ARestartHasTheFirstSentencesOfALongErrorAsItsCause) {
    const std::string cause = "ValueError: " + std::string(100, 'x');
    for (const auto& [rest, shown] : {std::pair{std::string("."), ""}, {". " + std::string(300, 'y'), "..."}}) {
        wire::Death death;
        death.kind = wire::DeathKind::kExited;
        death.status = 1;
        death.stderr_tail = {"Traceback (most recent call last):", "  File \"t.py\", line 1, in <module>",
                             cause + rest};
        RestartPolicy policy(agent_settings().terms);
        const UserMessage message = judge_deaths(policy, {death}, Duration::zero(), Instant{}).message;
        EXPECT_EQ(message.why, cause + shown);
        EXPECT_EQ(message.outcome, "restart 1 of 3");
    }
}

}  // namespace
}  // namespace ddl::core
